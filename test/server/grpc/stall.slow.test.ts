import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { expect, test } from 'vitest'
import { ClientCore } from '../../../src/client/core.js'
import { GrpcConnector } from '../../../src/client/grpc/connector.js'
import { newSessionId, realRandom } from '../../../src/client/real-ports.js'
import type { Key } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { key, ManualClock } from './support.js'

const CALLS = 2_000
const DEADLINE_MS = 300

test('a process that was blocked past the deadlines of its calls gets the answers that arrived meanwhile', async () => {
  const shared = new Int32Array(new SharedArrayBuffer(12))
  const [received, mayAnswer, answered] = [0, 1, 2]
  const node = new Worker(new URL('./answering-worker.js', import.meta.url), { workerData: shared.buffer })
  const [address] = (await once(node, 'message')) as [string]
  const clock = new ManualClock()
  const deps = { limits, connector: new GrpcConnector(), random: realRandom, newSessionId }
  const core = new ClientCore({ ...deps, endpoints: [address], clock, defaultTimeoutMs: DEADLINE_MS })
  const put = (name: Key) => ({ kind: 'put', key: name, codec: 'bytes', value: new Uint8Array(0) }) as const
  const calls = Array.from({ length: CALLS }, (_, at) =>
    core.write({ conditions: [], writes: [put(key(`${at}`))], returnCurrent: false }),
  )
  const outcomes = Promise.allSettled(calls)
  while (Atomics.load(shared, received) < CALLS) await new Promise((resolve) => setImmediate(resolve))
  Atomics.store(shared, mayAnswer, 1)
  Atomics.wait(shared, answered, 0)
  clock.nowMs += 2 * DEADLINE_MS
  clock.fire()
  expect((await outcomes).filter(({ status }) => status === 'rejected').length).toBe(0)
  core.close()
  await node.terminate()
})
