# Three Apache Kafka nodes with SASL_SSL, client certificates and ACLs, on localhost:19091 to 19093.
# Run ./setup.sh first. See docs/existing-cluster.md.
name: highwater-example

x-node: &node
  image: ${KAFKA_IMAGE:-highwater-kafka:4.4.0} # Built by `highwater image build --system kafka`.
  user: root # Only their owner can read the secrets.
  command: [sh, /example/start-node.sh]
  dns: [127.0.0.1] # Fail lookups of a disconnected node at once.
  stop_grace_period: 45s
  volumes:
    - .:/example:ro
    - ../../docker/kafka/log4j2.properties:/etc/log4j2.properties:ro
  healthcheck:
    test: [CMD, bash, -c, ": </dev/tcp/127.0.0.1/9091"]
    interval: 5s
    start_period: 10m

services:
  kafka-1:
    <<: *node
    container_name: highwater-example-kafka-1
    environment: { NODE_ID: 1 }
    networks: [cluster, clients-1]
    ports: ["127.0.0.1:19091:9092"]
  kafka-2:
    <<: *node
    container_name: highwater-example-kafka-2
    environment: { NODE_ID: 2 }
    networks: [cluster, clients-2]
    ports: ["127.0.0.1:19092:9092"]
  kafka-3:
    <<: *node
    container_name: highwater-example-kafka-3
    environment: { NODE_ID: 3 }
    networks: [cluster, clients-3]
    ports: ["127.0.0.1:19093:9092"]

# Nodes share only `cluster`, so a node that is disconnected from it still serves its clients.
networks:
  cluster: { internal: true }
  clients-1:
  clients-2:
  clients-3:
