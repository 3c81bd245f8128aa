// One node of the baseline: a minimal replicated log that shows what a durable write must cost with grpc-js and
// LevelDB. The leader appends records to its file and sends them to two followers. It applies them and responds once
// two of the three nodes have synced them. There are no elections, terms, versions, sessions or recovery, and reads are
// served locally.
//
// Arguments: DIRECTORY for a follower, or DIRECTORY FOLLOWER_PORT FOLLOWER_PORT for the leader.
import { fdatasync, mkdirSync, openSync, write } from 'node:fs'
import { join } from 'node:path'
import { type ClientDuplexStream, credentials, Server, ServerCredentials, type ServerDuplexStream } from '@grpc/grpc-js'
import { ClassicLevel } from 'classic-level'
import { loadBaselineService } from './proto.js'

interface Request {
  id: number
  key: Buffer
  value: Buffer
  read: boolean
}
interface Append {
  first: number
  records: Buffer[]
  committed: number
}
type ClientStream = ServerDuplexStream<
  { requests: Request[] },
  { responses: { id: number; value?: Buffer | undefined }[] }
>
type PeerStream = ServerDuplexStream<Append, { lastIndex: number }>

const [directory, ...followerPorts] = process.argv.slice(2)
mkdirSync(directory!, { recursive: true })
const Service = loadBaselineService()

/**
 * Returns a function that queues an item. `run` handles one batch at a time, and items that arrive meanwhile form the
 * next batch.
 */
function batched<T>(run: (items: T[], done: () => void) => void): (item: T) => void {
  let queue: T[] = []
  let running = false
  const next = (): void => {
    running = queue.length > 0
    if (!running) return
    const items = queue
    queue = []
    run(items, next)
  }
  return (item) => {
    queue.push(item)
    if (!running) next()
  }
}

const file = openSync(join(directory!, 'records'), 'w')
const appendAndSync = batched<{ records: Buffer[]; onDurable: () => void }>((items, done) => {
  const bytes = Buffer.concat(items.flatMap(({ records }) => records))
  write(file, bytes, 0, bytes.length, null, () =>
    fdatasync(file, () => {
      for (const { onDurable } of items) onDurable()
      done()
    }),
  )
})

const db = new ClassicLevel<Buffer, Buffer>(join(directory!, 'state'), {
  keyEncoding: 'buffer',
  valueEncoding: 'buffer',
  writeBufferSize: 64 * 1024 * 1024,
})
await db.open()
/** Caches the values read since the last write, because Holdfast also serves reads from memory. */
const cache = new Map<string, Buffer | undefined>()
const apply = batched<{ records: Buffer[]; applied: () => void }>((items, done) => {
  const puts = items.flatMap(({ records }) => records).map(toPut)
  void db.batch(puts).then(() => {
    if (cache.size > 0) cache.clear()
    for (const { applied } of items) applied()
    done()
  })
})

function read(key: Buffer): Buffer | undefined {
  const name = key.toString('latin1')
  if (!cache.has(name)) cache.set(name, db.getSync(key))
  return cache.get(name)
}

function toRecord({ key, value }: Request): Buffer {
  const record = Buffer.allocUnsafe(2 + key.length + value.length)
  record.writeUInt16LE(key.length)
  record.set(key, 2)
  record.set(value, 2 + key.length)
  return record
}

function toPut(record: Buffer): { type: 'put'; key: Buffer; value: Buffer } {
  const valueAt = 2 + record.readUInt16LE()
  return { type: 'put', key: record.subarray(2, valueAt), value: record.subarray(valueAt) }
}

function replicate(stream: PeerStream): void {
  const unapplied = new Map<number, Buffer>()
  let applied = 0
  stream.on('data', ({ first, records, committed }: Append) => {
    for (const [index, record] of records.entries()) unapplied.set(first + index, record)
    if (records.length > 0)
      appendAndSync({ records, onDurable: () => stream.write({ lastIndex: first + records.length - 1 }) })
    const ready: Buffer[] = []
    for (
      let record = unapplied.get(applied + 1);
      applied < committed && record !== undefined;
      record = unapplied.get(applied + 1)
    ) {
      unapplied.delete(++applied)
      ready.push(record)
    }
    if (ready.length > 0) apply({ records: ready, applied: () => {} })
  })
  stream.on('error', () => {})
}

function startLeader(): (stream: ClientStream) => void {
  let last = 0
  let committed = 0
  let queue: { request: Request; from: ClientStream }[] = []
  const uncommitted: { lastIndex: number; records: Buffer[]; requests: { request: Request; from: ClientStream }[] }[] =
    []
  const matchIndexes = [0, 0, 0]
  const followers = followerPorts.map((port, index) => {
    const service = new Service(`127.0.0.1:${port}`, credentials.createInsecure())
    const stream = service.Replicate!() as unknown as ClientDuplexStream<Append, { lastIndex: number }>
    stream.on('data', (ack: { lastIndex: number }) => onSynced(index + 1, ack.lastIndex))
    stream.on('error', () => {})
    return stream
  })
  const onSynced = (nodeIndex: number, index: number): void => {
    matchIndexes[nodeIndex] = index
    committed = [...matchIndexes].sort((a, b) => b - a)[1]!
    while (uncommitted.length > 0 && uncommitted[0]!.lastIndex <= committed) {
      const { records, requests } = uncommitted.shift()!
      apply({ records, applied: () => respond(requests) })
    }
  }
  const respond = (requests: { request: Request; from: ClientStream }[]): void => {
    const byStream = new Map<ClientStream, { id: number }[]>()
    for (const { request, from } of requests) {
      if (!byStream.has(from)) byStream.set(from, [])
      byStream.get(from)!.push({ id: request.id })
    }
    for (const [from, responses] of byStream) from.write({ responses })
  }
  const flush = (): void => {
    const requests = queue
    queue = []
    const records = requests.map(({ request }) => toRecord(request))
    const first = last + 1
    last += records.length
    uncommitted.push({ lastIndex: last, records, requests })
    for (const follower of followers) follower.write({ first, records, committed })
    const batchEnd = last
    appendAndSync({ records, onDurable: () => onSynced(0, batchEnd) })
  }
  setInterval(() => {
    for (const follower of followers) follower.write({ first: last + 1, records: [], committed })
  }, 50)
  return (stream) => {
    stream.on('data', ({ requests }: { requests: Request[] }) => {
      const reads = requests.filter((request) => request.read)
      if (reads.length > 0) stream.write({ responses: reads.map(({ id, key }) => ({ id, value: read(key) })) })
      for (const request of requests)
        if (!request.read && queue.push({ request, from: stream }) === 1) setImmediate(flush)
    })
    stream.on('error', () => {})
  }
}

const server = new Server()
server.addService(Service.service, { Serve: followerPorts.length > 0 ? startLeader() : () => {}, Replicate: replicate })
server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, port) => process.send!({ port }))
process.on('disconnect', () => process.exit())
