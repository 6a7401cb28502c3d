# A deployer's stack, with a container on each machine.
services:
  near:
    image: localhost/addresses:1
    expose: [5000]
    deploy: { placement: { constraints: [node.id==node-1] } }
  far:
    image: localhost/addresses:1
    expose: [5000]
    deploy: { placement: { constraints: [node.id==node-2] } }
