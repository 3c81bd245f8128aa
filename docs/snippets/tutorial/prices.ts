import { connect } from 'holdfast'

const db = await connect()

await db.put(['shop', 'price', 'pen'], 3)
await db.put(['shop', 'price', 'lamp'], 40)

for await (const { key, value } of db.scan({ prefix: ['shop', 'price'] })) console.log(key, value)
await db.close()
