import { type ClientDuplexStream, credentials } from '@grpc/grpc-js'
import type { KeyValueClient } from '../load.js'
import { loadBaselineService } from './proto.js'

interface Request {
  id: number
  key: Buffer
  value: Uint8Array | undefined
  read: boolean
}

/** Connects to the baseline's leader. All requests of one event loop iteration are sent as one message. */
export function connectBaseline(port: number): KeyValueClient & { close(): void } {
  const Service = loadBaselineService()
  const service = new Service(`127.0.0.1:${port}`, credentials.createInsecure())
  const stream = service.Serve!() as unknown as ClientDuplexStream<
    { requests: Request[] },
    { responses: { id: number; value: Buffer }[] }
  >
  const pending = new Map<number, (value: Buffer) => void>()
  let queue: Request[] = []
  let lastId = 0
  stream.on('data', ({ responses }: { responses: { id: number; value: Buffer }[] }) => {
    for (const { id, value } of responses) {
      pending.get(id)!(value)
      pending.delete(id)
    }
  })
  stream.on('error', () => {})
  const request = (key: string, value?: Uint8Array): Promise<Buffer> =>
    new Promise((resolve) => {
      const id = ++lastId
      pending.set(id, resolve)
      if (queue.push({ id, key: Buffer.from(key), value, read: value === undefined }) > 1) return
      setImmediate(() => {
        stream.write({ requests: queue })
        queue = []
      })
    })
  return {
    put: request,
    get: (key) => request(key),
    close: () => service.close(),
  }
}
