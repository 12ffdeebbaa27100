// Produces a record with kafkajs over SASL_SSL, consumes it in a group and prints it. See sasl_test.go.
'use strict'

const { readFileSync } = require('fs')
const { createRequire } = require('module')

const [dir, addr, ca, topic, mechanism, username, password] = process.argv.slice(2)
const { Kafka, logLevel } = createRequire(dir + '/')('kafkajs')
const kafka = new Kafka({
  brokers: [addr], logLevel: logLevel.NOTHING, ssl: { ca: [readFileSync(ca)] },
  sasl: mechanism === 'OAUTHBEARER'
    ? { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: password }) }
    : { mechanism: mechanism.toLowerCase(), username, password },
})

async function main () {
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages: [{ value: topic }] })
  await producer.disconnect()
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  const message = await new Promise((resolve, reject) => {
    consumer.run({ eachMessage: async ({ message }) => resolve(message) }).catch(reject)
  })
  console.log(String(message.value))
  await consumer.disconnect()
}

main().catch((e) => { console.error(e); process.exit(1) })
