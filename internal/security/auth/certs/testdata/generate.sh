#!/bin/bash
# Regenerates the test data with OpenSSL, keytool, Java and Kafka. Usage: generate.sh KAFKA_CLASS_PATH
# The keys protect nothing.
set -euo pipefail
cd "$(dirname "$0")"
rm -f ./*.pem ./*.p12 ./*.jks
key() { openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1-key.pem"; }
issue() { openssl req -x509 -days 36500 -key "$1-key.pem" -subj "/CN=$1" -out "$1.pem" "${@:2}"; }
store() { keytool -J-XX:TieredStopAtLevel=1 -noprompt "$@"; }

key root && issue root
key intermediate && issue intermediate -CA root.pem -CAkey root-key.pem
openssl genpkey -quiet -algorithm RSA -out broker-key.pem
issue broker -CA intermediate.pem -CAkey intermediate-key.pem -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost
rm root-key.pem intermediate-key.pem
cat broker.pem intermediate.pem >chain.pem

openssl rsa -in broker-key.pem -traditional -out key-pkcs1.pem
openssl rsa -in broker-key.pem -traditional -aes128 -passout pass:key-secret -out key-legacy.pem
openssl pkcs8 -topk8 -in broker-key.pem -v2 aes-256-cbc -passout pass:key-secret -out key-aes.pem
openssl pkcs8 -topk8 -in broker-key.pem -v1 PBE-SHA1-3DES -passout pass:key-secret -out key-3des.pem

export=(pkcs12 -export -name broker -inkey broker-key.pem -in chain.pem -passout pass:store-secret)
openssl "${export[@]}" -out openssl.p12
openssl "${export[@]}" -legacy -out legacy.p12
import=(-importkeystore -srckeystore openssl.p12 -srcstorepass store-secret -srcalias broker -deststorepass store-secret)
store "${import[@]}" -destkeystore keytool.p12 -deststoretype PKCS12
store "${import[@]}" -destkeystore keystore.jks -deststoretype JKS -destkeypass key-secret
for file in keytool.p12:PKCS12 keystore.jks:JKS truststore.p12:PKCS12 truststore.jks:JKS; do
  store -importcert -alias root -file root.pem -keystore "${file%:*}" -storetype "${file#*:}" -storepass store-secret
done

java -cp "$1" Vectors.java
