import { parentPort, workerData } from 'node:worker_threads'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { NodeId, Version } from '../../../src/common/base/ids.js'
import type { Reply, Request } from '../../../src/common/protocol/requests.js'
import type { Route } from '../../../src/common/protocol/routes.js'
import { fakeNode, HELLO, serve, written } from './support.js'

/**
 * A fake node that runs in a worker thread. `workerData` is shared memory with three integers: the number of writes
 * received, whether they may be answered, and whether all replies have been sent.
 */
const [RECEIVED, MAY_ANSWER, ANSWERED] = [0, 1, 2]
const shared = new Int32Array(workerData as SharedArrayBuffer)
const descriptor = {
  range: 2,
  span: { start: '', end: null },
  generation: 1,
  epoch: 0,
  replicas: [{ replica: 1, node: HELLO.node, role: 'voter' }],
  nextReplica: 2,
} as unknown as Descriptor
const route: Route = { descriptor, leader: 1 as NodeId }

const waiting: (() => void)[] = []
const { handler } = fakeNode({})

handler.submit = (requests, sink) => {
  const answerAll = (): void => sink.replies(requests.map(answer))
  if (requests.every(({ kind }) => kind !== 'write')) return answerAll()
  waiting.push(answerAll)
  Atomics.add(shared, RECEIVED, requests.length)
}

function answer(request: Request): Reply {
  if (request.kind !== 'routes') return written(request)
  return { id: request.id, version: 1 as Version, kind: 'routes', routes: [route], nodes: [] }
}

const server = await serve(handler)
parentPort!.postMessage(server.address)
const go = (): void => {
  if (Atomics.load(shared, MAY_ANSWER) === 1) for (const answerAll of waiting.splice(0)) answerAll()
  const { requests, replyBytes } = server.stats()
  if (Atomics.load(shared, MAY_ANSWER) === 1 && requests === 0 && replyBytes === 0) {
    Atomics.store(shared, ANSWERED, 1)
    Atomics.notify(shared, ANSWERED)
  }
  setImmediate(go)
}
go()
