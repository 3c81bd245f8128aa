import { fdatasyncSync, writeSync } from 'node:fs'
import { receiveMessageOnPort, workerData } from 'node:worker_threads'
import { ANSWERED, ASKED, type SyncFailure, type SyncShared } from './sync-thread.js'

/** The log's sync thread: executes one request after another (write in place, sync, answer) until it is terminated. */
const { counters, write, port } = workerData as SyncShared
let buffer: ArrayBufferLike = new ArrayBuffer(0)
for (let asked = 0; ; ) {
  Atomics.wait(counters, ASKED, asked)
  asked = Atomics.load(counters, ASKED)
  const other = receiveMessageOnPort(port) as { message: ArrayBufferLike } | undefined
  if (other !== undefined) buffer = other.message
  const failure = writeAndSync()
  if (failure !== null) port.postMessage(failure)
  Atomics.add(counters, ANSWERED, 1)
  Atomics.notify(counters, ANSWERED)
}

function writeAndSync(): SyncFailure | null {
  const [fd, offset, length, at] = write as unknown as [number, number, number, number]
  const bytes = new Uint8Array(buffer, offset, length)
  try {
    for (let written = 0; written < length; ) {
      written += writeSync(fd, bytes, written, length - written, at + written)
    }
    fdatasyncSync(fd)
    return null
  } catch (error) {
    const { code, message } = error as { code?: unknown; message: string }
    return { code: String(code), message }
  }
}
