import { connect } from 'holdfast'

const db = await connect()

await db.put(['price', 'pen'], 3)
await db.put(['price', 'lamp'], 40)

for await (const { key, value } of db.scan({ prefix: ['price'] })) console.log(key, value)
await db.close()
