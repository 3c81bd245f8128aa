/** Starts many calls of one kind at once, and prints how they have ended. `bursts.ts` runs it with a small heap. */
import { connect, type HoldfastError } from '../../src/client/index.js'
import { table } from '../../src/client/tables/index.js'

const [endpoint, kind, count] = process.argv.slice(2) as [string, string, string]
const db = await connect(endpoint, { timeout: '1m' })
const items = table<{ id: number }>()('items', { key: ['id'] })
await items.migrate(db)
const rows = items.in(db)
const files = db.bucket(['files'])
const CALLS: Record<string, (id: number) => Promise<unknown>> = {
  put: (id) => db.put(['put', id], id),
  get: (id) => db.get(['get', id]),
  getEntry: (id) => db.getEntry(['get', id]),
  getMany: (id) => db.getMany([['get', id], 'other']),
  delete: (id) => db.delete(['delete', id]),
  expire: (id) => db.expire(['expire', id], '1h'),
  increment: (id) => db.increment(['increment', id]),
  batch: (id) => db.batch([{ put: ['batch', id], value: id }]),
  count: (id) => db.count({ prefix: ['span', id] }),
  scanPage: (id) => db.scanPage({ prefix: ['span', id] }),
  deleteRange: (id) => db.deleteRange({ prefix: ['span', id] }),
  snapshot: (id) => db.snapshot({ prefix: ['span', id] }, () => {}),
  transaction: (id) => db.transaction((tx) => tx.get(['transaction', id])),
  lock: (id) => db.lock(['lock', id]),
  tryLock: (id) => db.tryLock(['tryLock', id]),
  campaign: (id) => db.election(['campaign', id]).campaign(id),
  observe: (id) => db.election(['observe', id]).observe()[Symbol.asyncIterator]().next(),
  watch: (id) =>
    db
      .watch({ prefix: ['watch', id] })
      [Symbol.asyncIterator]()
      .next(),
  'put into a table': (id) => rows.put({ id }),
  'put into a bucket': (id) => files.put([id], id),
  'get from a bucket': (id) => files.get([id]),
}

const calls = Array.from({ length: Number(count) }, (_, id) => CALLS[kind]!(id))
const ignore = (): void => {}
for (const call of calls) call.catch(ignore)
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    (error: HoldfastError) => error.code,
  )
console.log(JSON.stringify({ first: await outcomeOf(calls[0]!), last: await outcomeOf(calls.at(-1)!) }))
process.exit()
