// Lets the benchmark measure the memory of its processes. Each answers on a Unix socket, named after its process id.
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { getHeapCodeStatistics, getHeapStatistics, setFlagsFromString, writeHeapSnapshot } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { anonymousBytes } from '../process-stats.js'

/** The environment variable that names the folder of the sockets. */
export const PROBE_FOLDER = 'BENCH_PROBES'

/** Sizes in bytes. */
export interface MemorySample {
  /** The JavaScript heap after a full garbage collection, without the code that V8 keeps compiling for minutes. */
  readonly heap: number
  /** The buffers that are alive after that collection. */
  readonly external: number
  /** Resident memory before the collection, without mapped files. */
  readonly resident: number
  /** The part of `resident` outside the JavaScript heap: buffers, LevelDB, threads, and what `malloc` holds back. */
  readonly native: number
}

interface ProbeRequest {
  /** Where to write a heap snapshot after the sample. */
  readonly snapshotPath?: string
}

const socketOf = (pid: number) => join(process.env[PROBE_FOLDER]!, `${pid}.sock`)

export async function serveProbe(): Promise<void> {
  setFlagsFromString('--expose-gc')
  const collectGarbage: () => void = runInNewContext('gc')
  const answer = async (socket: Socket, { snapshotPath }: ProbeRequest) => {
    const resident = anonymousBytes(process.pid)
    const native = resident - getHeapStatistics().total_physical_size
    collectGarbage()
    // Finalizers run in a later turn, and release more.
    await nextTurn()
    collectGarbage()
    const { heapUsed, external } = process.memoryUsage()
    const code = getHeapCodeStatistics()
    const heap = heapUsed - code.code_and_metadata_size - code.bytecode_and_metadata_size
    if (snapshotPath !== undefined) writeHeapSnapshot(snapshotPath)
    socket.end(JSON.stringify({ heap, external, resident, native } satisfies MemorySample))
  }
  const server = createServer((socket) => {
    socket.once('data', (data) => void answer(socket, JSON.parse(data.toString())))
  })
  await once(server.listen(socketOf(process.pid)).unref(), 'listening')
}

export function probe(pid: number, request: ProbeRequest = {}): Promise<MemorySample> {
  const socket = connect(socketOf(pid))
  socket.write(JSON.stringify(request))
  return json(socket) as Promise<MemorySample>
}
