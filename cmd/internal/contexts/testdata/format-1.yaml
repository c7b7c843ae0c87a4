current-context: site
contexts:
  - name: lab
    url: http://127.0.0.1:8181
  - name: site
    url: https://a.example:8181,https://b.example:8181
    user: admin
    password: '007 #sample'
