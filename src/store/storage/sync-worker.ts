import { existsSync, fdatasyncSync, fstatSync, writeSync } from 'node:fs'
import { receiveMessageOnPort, workerData } from 'node:worker_threads'
import { IS_LOST, REQUESTS, RESPONSES, type SyncChannel, type SyncFailure } from './sync-thread.js'

/**
 * Entry point of the WAL sync thread (see sync-thread.ts). Writes, syncs and responds in a loop until it is terminated.
 */
const { counters, write, port, requiredPaths } = workerData as SyncChannel
let buffer: ArrayBufferLike = new ArrayBuffer(0)
for (let requests = 0; ;) {
  // Sleep until the main thread increments the request count. It posts a buffer first, unless the last one is reused.
  Atomics.wait(counters, REQUESTS, requests)
  requests = Atomics.load(counters, REQUESTS)
  const newBuffer = receiveMessageOnPort(port) as { message: ArrayBufferLike } | undefined
  if (newBuffer !== undefined) buffer = newBuffer.message
  const failure = writeAndSync()
  if (failure !== null) port.postMessage(failure)
  Atomics.add(counters, RESPONSES, 1)
  Atomics.notify(counters, RESPONSES)
}

function writeAndSync(): SyncFailure | null {
  const [fd, offset, length, at, linksMin] = write as unknown as [number, number, number, number, number]
  const bytes = new Uint8Array(buffer, offset, length)
  try {
    for (let written = 0; written < length;) {
      written += writeSync(fd, bytes, written, length - written, at + written)
    }
    fdatasyncSync(fd)
    // Writes to a deleted file succeed. Checking after the sync also finds a deletion during it.
    counters[IS_LOST] = Number(fstatSync(fd).nlink < linksMin || !requiredPaths.every((path) => existsSync(path)))
    return null
  } catch (error) {
    const { code, message } = error as { code?: unknown; message: string }
    return { code: String(code), message }
  }
}
