#!/bin/bash
# Regenerates setups.zip, which has stores and certificates as other tools write them, and setups.tsv, which has
# Kafka's verdict on each setup. Usage: setups.sh CLASS_PATH, with Kafka and Bouncy Castle. The keys protect nothing.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# setup NAME BROKER_PROPERTIES [CLIENT_PROPERTIES] overrides the properties of the first setup.
setup() { printf '%s\t%s\t%s\n' "$1" "$2" "${3:-}" >>list; }
keystore() { setup "keystore $1" "keystore.location=$1 ${2:-}"; }
truststore() { setup "truststore $1" "truststore.location=$1 ${2:-}"; }

# issue NAME ISSUER EXTENSIONS [OPTION ...] writes a certificate, its chain without the root, and a PEM keystore.
issue() {
  local name=$1 issuer=$2 signer=(-CA "$2.crt" -CAkey "$2.key")
  [ "$issuer" != self ] || signer=(-key "$name.key")
  [ -z "$3" ] || signer+=(-extfile extensions)
  printf '%b\n[inside]\nO=Example\n[outside]\nO=Other\n' "$3" >extensions
  [ -e "$name.key" ] || openssl genpkey -quiet -algorithm ${key:-EC -pkeyopt ec_paramgen_curve:P-256} -out "$name.key"
  openssl req -new -key "$name.key" -subj "${subject:-/O=Example/CN=$name}" |
    openssl x509 -req -days 36500 "${signer[@]}" -out "$name.crt" "${@:4}"
  : >"$name.chain"
  [ "$issuer" = self ] || cat "$name.crt" "$issuer.chain" >"$name.chain"
  cat "$name.key" "$name.crt" "$issuer.chain" >"$name.pem"
}
client() { issue "$@" && setup "client $1" "" "keystore.location=$1.pem"; }
server() { issue "$@" && setup "server $1" "keystore.location=$1.pem"; }
intermediate() { issue "$1" ca "${@:2}" && client "under-$1" "$1" "$leaf"; }
root() {
  issue "$1" self "${@:2}"
  subject='' key='' issue "under-$1" "$1" "$leaf"
  setup "root $1" "truststore.location=$1.crt" "keystore.location=under-$1.pem"
}
: >self.chain
ca=basicConstraints=critical,CA:true leaf=basicConstraints=CA:false host=subjectAltName=DNS:localhost
upn='otherName:1.3.6.1.4.1.311.20.2.3;UTF8:a@example.com'

issue ca self $ca
issue broker ca $host
issue client ca $leaf
setup usual "keystore.location=broker.pem truststore.location=ca.crt client.auth=required" "keystore.location=client.pem truststore.location=ca.crt"

client v1 ca ""
client negative-serial ca $leaf -set_serial -5
client long-serial ca $leaf -set_serial "0x$(printf '7f%.0s' {1..30})"
client expired ca $leaf -days -1
client sha1 ca $leaf -sha1
client sha224 ca $leaf -sha224
client critical-upn ca "subjectAltName=critical,$upn"
client odd-dns ca "subjectAltName=DNS:a_b..example."
client odd-uri ca "subjectAltName=URI:spiffe://a b/c"
client unknown-critical ca 1.2.3.4=critical,ASN1:NULL
client server-only ca extendedKeyUsage=serverAuth
client under-leaf client $leaf
client under-v1 v1 $leaf
key=ED25519 client ed25519 ca $leaf
key="RSA -pkeyopt rsa_keygen_bits:1024" client rsa1024 ca $leaf
subject=/O=Example/CN=ca issue impostor self $ca
client forged impostor $leaf
cat impostor.crt >>forged.pem
cp ca.key respelled.key
subject="/O=EXAMPLE/CN=CA" issue respelled self $ca
client respelled-issuer respelled $leaf
key=RSA issue rsa ca $ca
client pss rsa $leaf -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest
client pss-long-salt rsa $leaf -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max

intermediate expired-ca $ca -days -1
intermediate server-ca "$ca\nextendedKeyUsage=serverAuth"
intermediate unknown-critical-ca "$ca\n1.2.3.4=critical,ASN1:NULL"
intermediate permitted "$ca\nnameConstraints=critical,permitted;dirName:inside,permitted;DNS:example.com,permitted;$upn"
intermediate directory "$ca\nnameConstraints=critical,permitted;dirName:inside"
intermediate not-permitted "$ca\nnameConstraints=critical,permitted;dirName:outside"
intermediate not-permitted-noncritical "$ca\nnameConstraints=permitted;dirName:outside"
intermediate excluded "$ca\nnameConstraints=critical,excluded;dirName:inside"
intermediate not-excluded "$ca\nnameConstraints=critical,excluded;dirName:outside"
subject="/O= EXAMPLE/CN=a" client respelled-excluded excluded $leaf
subject=/O=Examples/CN=a client longer-name directory $leaf
subject=/CN=a/O=Example client reversed-name directory $leaf
subject=/O=Example+CN=admin client multivalued-name directory $leaf
subject=/O=Example/CN=directory client self-issued directory $leaf
client outside-alternative directory subjectAltName=dirName:outside
client inside-dns permitted subjectAltName=DNS:a.example.com
client outside-dns permitted subjectAltName=DNS:other.test
client outside-upn permitted "subjectAltName=DNS:a.example.com,${upn/example/other}"
subject="/O=Example/CN=Jane Doe" client person permitted $leaf
issue addresses ca "$ca\nnameConstraints=critical,permitted;email:example.com,permitted;IP:10.0.0.0/255.0.0.0"
subject=/CN=10.0.0.1/emailAddress=a@example.com client inside-addresses addresses $leaf
subject=/CN=a/emailAddress=a@other.test client outside-email addresses $leaf
subject=/CN=11.0.0.1 client outside-ip addresses $leaf
issue nested not-permitted $ca
subject=/O=Other/CN=a client under-nested nested $leaf

root v1-root ""
root sha1-root $ca -sha1
root negative-root $ca -set_serial -7
root expired-root $ca -days -1
root unmarked-root subjectKeyIdentifier=hash
root leaf-root $leaf
root no-signing-root "$ca\nkeyUsage=digitalSignature"
root unknown-critical-root "$ca\n1.2.3.4=critical,ASN1:NULL"
root critical-id-root "$ca\nsubjectKeyIdentifier=critical,hash"
root odd-uri-root "$ca\nsubjectAltName=URI:http://a b/"
root constrained-root "$ca\nnameConstraints=critical,permitted;dirName:inside"
root violated-root "$ca\nnameConstraints=critical,permitted;dirName:outside"
for name in unmarked-root expired-root; do
  setup "pinned $name" truststore.location=$name.crt keystore.location=$name.pem
done
setup "trusted intermediate" truststore.location=rsa.crt keystore.location=pss.pem

subject=/CN=localhost server common-name ca ""
subject=/CN=localhost server common-name-and-ip ca subjectAltName=IP:10.0.0.1
subject=/CN=localhost server common-name-and-other-dns ca subjectAltName=DNS:other.test
subject=/CN=localhost server common-name-of-client ca extendedKeyUsage=clientAuth
subject=/O=Example/CN=localhost server common-name-not-permitted permitted ""
server other-common-name ca ""
server forged-broker impostor $host
server negative-broker ca $host -set_serial -9
server constrained-broker directory $host
server excluded-broker excluded $host
key=ED448 issue ed448 ca $host
key=RSA-PSS issue pss-key ca $host

password=keystore.password=secret
export_pkcs12() { openssl pkcs12 -export -in "${from:-broker}.pem" -passout "pass:${pass-secret}" -out "$1.p12" "${@:2}"; }
pkcs12() { export_pkcs12 "$@" && keystore "$1.p12" "keystore.password=${pass-secret}"; }
for digest in sha1 sha224 sha384 sha512 sha512-224 sha512-256; do pkcs12 mac-$digest -macalg $digest; done
for cipher in AES-128-CBC AES-192-CBC DES-EDE3-CBC PBE-SHA1-{3DES,RC2-40,RC2-128,RC4-40,RC4-128} PBE-MD5-DES NONE; do
  pkcs12 $cipher -legacy -keypbe $cipher -certpbe $cipher
done
pkcs12 no-mac -nomac
pkcs12 one-iteration -noiter -nomaciter
pkcs12 unrelated -certfile v1-root.crt
pass='' pkcs12 empty-password
pass='' pkcs12 empty-password-legacy -legacy
from=ed448 pkcs12 ed448
from=pss-key pkcs12 pss-key
setup "wrong password with MAC" "keystore.location=NONE.p12 keystore.password=wrong"
setup "wrong password without MAC" "keystore.location=no-mac.p12 keystore.password=wrong"
setup "mislabelled type" "keystore.location=mac-sha1.p12 $password keystore.type=JKS"
export_pkcs12 with-issuer -certfile ca.crt
from=ca export_pkcs12 unmarked -nokeys
truststore with-issuer.p12 truststore.password=secret
truststore unmarked.p12 truststore.password=secret

for cipher in PBE-MD5-DES PBE-SHA1-RC4-128 PBE-SHA1-RC2-40; do
  openssl pkcs8 -topk8 -provider legacy -provider default -v1 $cipher -in broker.key -passout pass:secret | cat - broker.crt >$cipher.pem
  keystore $cipher.pem key.password=secret
done
sed 's/$/\r/' broker.pem >crlf.pem
sed 's/PRIVATE KEY/RSA &/; s/CERTIFICATE/X509 &/' broker.pem >labels.pem
sed '/BEGIN/a Comment: text' broker.pem >headers.pem
tr -d = <broker.pem >unpadded.pem
openssl pkcs12 -in with-issuer.p12 -passin pass:secret -nodes -out attributes.pem
cat ca.crt directory.crt constrained-broker.{crt,key} >unordered.pem
for name in crlf labels headers unpadded attributes unordered; do keystore $name.pem; done

key="EC -pkeyopt ec_paramgen_curve:brainpoolP256r1" issue brainpool self $ca
cat brainpool.crt ./*-root.crt ca.crt >bundle.crt
openssl x509 -in ca.crt -addtrust clientAuth -out trusted.crt
openssl x509 -in ca.crt -addreject clientAuth -out rejected.crt
openssl x509 -in ca.crt -text -pubkey -out public-key.crt
for name in bundle trusted rejected public-key; do truststore $name.crt; done

# Setups.java writes these.
for type in jks jceks p12 bc.p12; do
  for name in plain several-keys odd-entries; do keystore $name.$type $password; done
  truststore odd-entries.$type truststore.password=secret
done
for type in jks jceks p12; do keystore key-password.$type "$password key.password=other"; done
for aliases in old-new new-old client-admin admin-client; do
  setup "client with a good and a bad key, $aliases" "" "keystore.location=$aliases.p12 $password"
done
keystore unicode.jks keystore.password=пароль
setup "truststore without password" truststore.location=odd-entries.jceks

java -cp "$1" "$here/Setups.java" "$here/setups.tsv"
grep -oP 'location=\K\S+' list | sort -u | xargs jar --create --no-manifest --file "$here/setups.zip"
