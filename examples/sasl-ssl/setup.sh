#!/bin/sh
# Generates the certificates, passwords and client properties of compose.yaml in secrets/.
set -eu
umask 077
cd "$(dirname "$0")"
if [ -f secrets/client.properties ]; then
  echo "secrets/ exists; to replace it, run 'docker compose down' and delete it"
  exit 0
fi
mkdir -p secrets
cd secrets

for name in ca broker client; do
  openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $name.key
done
openssl req -x509 -key ca.key -subj /CN=highwater-example-ca -days 365 -out ca.crt
echo subjectAltName=DNS:localhost,IP:127.0.0.1 >extensions
for name in broker client; do
  openssl req -new -key $name.key -subj /CN=$name |
    openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -days 365 -extfile extensions \
      -out $name.crt
done
rm -f ca.key ca.srl extensions
for name in highwater guest keystore; do
  openssl rand -hex 16 >$name.password
done
cat broker.key broker.crt >broker.pem
openssl pkcs12 -export -inkey client.key -in client.crt -passout file:keystore.password \
  -out client.p12

cat >guest.properties <<END
# A user without ACLs, in librdkafka's spelling.
security.protocol=sasl_ssl
sasl.mechanisms=SCRAM-SHA-256
sasl.username=guest
sasl.password=$(cat guest.password)
ssl.ca.location=$PWD/ca.crt
ssl.certificate.location=$PWD/client.crt
ssl.key.location=$PWD/client.key
END

cat >client.properties <<END
# A super user, in Java's spelling.
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\
  username="highwater" password="$(cat highwater.password)";
ssl.truststore.type=PEM
ssl.truststore.location=$PWD/ca.crt
ssl.keystore.type=PKCS12
ssl.keystore.location=$PWD/client.p12
ssl.keystore.password=$(cat keystore.password)
END
echo "wrote $PWD/client.properties"
