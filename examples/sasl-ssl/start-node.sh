#!/bin/sh
# Starts one node of compose.yaml.
set -eu
secrets=/example/secrets
[ -f $secrets/client.properties ] || { echo "run setup.sh first" >&2; exit 1; }
password=$(cat $secrets/highwater.password)
guest_password=$(cat $secrets/guest.password)
modules=org.apache.kafka.common.security

cat >/tmp/server.properties <<END
node.id=$NODE_ID
process.roles=broker,controller
controller.quorum.voters=1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
listeners=CLIENT://:9092,BROKER://:9091,CONTROLLER://:9093
advertised.listeners=CLIENT://localhost:1909$NODE_ID,BROKER://kafka-$NODE_ID:9091,CONTROLLER://kafka-$NODE_ID:9093
listener.security.protocol.map=CLIENT:SASL_SSL,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=BROKER
controller.listener.names=CONTROLLER
log.dirs=/var/lib/kafka/data
min.insync.replicas=2
offsets.topic.num.partitions=3

ssl.keystore.type=PEM
ssl.keystore.location=$secrets/broker.pem
ssl.truststore.type=PEM
ssl.truststore.location=$secrets/ca.crt
listener.name.client.ssl.client.auth=required
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.client.plain.sasl.jaas.config=$modules.plain.PlainLoginModule required user_highwater="$password";
listener.name.client.scram-sha-256.sasl.jaas.config=$modules.scram.ScramLoginModule required;
listener.name.client.scram-sha-512.sasl.jaas.config=$modules.scram.ScramLoginModule required;

authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
# ANONYMOUS is the principal of the unpublished BROKER and CONTROLLER listeners.
super.users=User:ANONYMOUS;User:highwater
END

export CLASSPATH='/opt/kafka/libs/*' LOG4J_CONFIGURATION_FILE=/etc/log4j2.properties
# Start quickly, and do not cache addresses, which change when a container reconnects.
export JDK_JAVA_OPTIONS='-Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC
  -Dsun.net.inetaddr.ttl=1 -Dsun.net.inetaddr.negative.ttl=1'

if [ ! -f /var/lib/kafka/data/meta.properties ]; then
  # An argument file keeps the passwords out of the process list.
  cat >/tmp/format.args <<END
kafka.tools.StorageTool format -t aGlnaHdhdGVyLXNhc2wtMQ -c /tmp/server.properties
--add-scram SCRAM-SHA-512=[name=highwater,password=$password]
--add-scram SCRAM-SHA-256=[name=guest,password=$guest_password]
END
  java @/tmp/format.args
fi
exec java kafka.Kafka /tmp/server.properties
