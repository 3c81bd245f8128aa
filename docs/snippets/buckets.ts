import { createReadStream, createWriteStream } from 'node:fs'
import { devNull } from 'node:os'
import { pipeline } from 'node:stream/promises'
import { connect } from 'holdfast'

const db = await connect()

const files = db.bucket(['files'])
await files.put(['report', 2026], { text: 'All is well. '.repeat(200_000) }, { ttl: '90d' })
const report = await files.get<{ text: string }>(['report', 2026])

await files.putStream('script', createReadStream(import.meta.filename))
const script = await files.getStream('script')
if (script !== undefined) await pipeline(script, createWriteStream(devNull))

console.log(`the report has ${report?.text.length} characters`)
for await (const { key } of files.scan({ keysOnly: true })) console.log(`found ${key}`)

await db.close()
