# The bridges of gw1 under ONOS, without the ports of VMs and STT.
ovs-vsctl \
  -- add-br br-external -- set bridge br-external datapath_type=$datapath protocols=OpenFlow10,OpenFlow11,OpenFlow12,OpenFlow13,OpenFlow14 mcast_snooping_enable=true fail_mode=secure other_config:datapath-id=00000000f9a9c037 other_config:disable-in-band=true \
  -- set-controller br-external $onos \
  -- add-port br-external external-to-int -- set interface external-to-int ofport_request=1 type=patch options:peer=int-to-external \
  -- add-port br-external eth-external -- set interface eth-external ofport_request=2 \
  -- add-br br-int -- set bridge br-int datapath_type=$datapath protocols=OpenFlow10,OpenFlow11,OpenFlow12,OpenFlow13,OpenFlow14 fail_mode=secure other_config:datapath-id=0000000041c7ade6 other_config:disable-in-band=true \
  -- set-controller br-int $onos \
  -- add-port br-int int-to-external -- set interface int-to-external ofport_request=1 type=patch options:peer=external-to-int \
  -- add-port br-int int-to-tun -- set interface int-to-tun ofport_request=2 type=patch options:peer=tun-to-int \
  -- add-br br-tun -- set bridge br-tun datapath_type=$datapath protocols=OpenFlow10,OpenFlow11,OpenFlow12,OpenFlow13,OpenFlow14 fail_mode=secure other_config:datapath-id=0000000093499904 other_config:disable-in-band=true \
  -- set-controller br-tun $onos \
  -- add-port br-tun tun-to-int -- set interface tun-to-int ofport_request=1 type=patch options:peer=int-to-tun \
  -- add-port br-tun vxlan -- set interface vxlan ofport_request=2 type=vxlan options:key=flow options:remote_ip=flow \
  -- add-port br-tun gre -- set interface gre ofport_request=3 type=gre options:key=flow options:remote_ip=flow \
  -- add-port br-tun geneve -- set interface geneve ofport_request=4 type=geneve options:key=flow options:remote_ip=flow
