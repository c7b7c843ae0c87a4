// Command kvnet stands for the product.
package main

func main() {}
