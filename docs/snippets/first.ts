import { connect } from 'holdfast'

const db = await connect()

await db.put('greeting', 'hello')
await db.put(['user', 42, 'cart'], { items: ['book'] })
await db.increment('visits')

for await (const { key, value } of db.scan({ prefix: ['user', 42] })) console.log(key, value)
console.log(await db.get('greeting'), await db.get('visits'))
await db.close()
