import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import type { HoldfastError } from '../../src/common/base/errors.js'
import type { Operation } from '../../src/testing/simulator/workload/operation.js'
import { checkLinearizability, describeOperations } from '../histories/linearizability.js'
import { times } from '../support/property.js'
import { asNode, flushMicrotasks, type ReceivedRequest, raw, route } from './fake-cluster.js'
import { ModelCluster } from './model-cluster.js'

/** The longest pause of a client between two attempts. */
const CLIENT_PAUSE_MS_MAX = 100
const IDLE_ROUNDS_MAX = 50

const NAMES = ['a', 'b', 'c'] as const

type Name = (typeof NAMES)[number]

type Step =
  | { readonly do: 'get'; readonly name: Name }
  /** `give up`: a put whose caller soon stops waiting. */
  | { readonly do: 'put' | 'give up'; readonly names: readonly Name[] }
  | { readonly do: 'getAll' }
  | { readonly do: 'cut'; readonly at: (typeof NAMES)[number]; readonly leader: number }
  | { readonly do: 'move'; readonly leader: number }

const name = fc.constantFrom(...NAMES)
const names = fc.constantFrom<readonly Name[]>(['a'], ['b'], ['c'], ['a', 'b'], ['c', 'b'])
const leader = fc.constantFrom(1, 2, 3)
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ do: fc.constant('put' as const), names }) },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('get' as const), name }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('give up' as const), names }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('getAll' as const) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('cut' as const), at: name, leader }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('move' as const), leader }) },
)

/** The model cluster, with all executions and replies in the order of the scheduler. */
function scheduled(s: fc.Scheduler): ModelCluster {
  const cluster = new ModelCluster([route({ range: 2 }, 1)])
  const later = (label: string, action: () => void) => {
    void s.schedule(Promise.resolve(), label).then(action)
  }
  cluster.clock.defer = (action) => later('turn', action)
  cluster.answerAll((incoming: ReceivedRequest) => {
    const { reply } = incoming
    incoming.reply = (answer) => later(`answer ${incoming.request.id}`, () => reply.call(incoming, answer))
    later(`execute ${incoming.request.kind} ${incoming.request.id}`, () => cluster.execute(incoming))
  })
  return cluster
}

it('calls of one client take effect in order, however they are executed and answered while ranges split and leaders change', async () => {
  await fc.assert(
    fc.property(fc.scheduler(), fc.array(step, { minLength: 1, maxLength: 8 }), async (s, steps) => {
      const cluster = scheduled(s)
      const history: Operation[] = []
      let moment = 0
      /** The values requested for each key, in order. */
      const requested: Record<string, string[]> = { a: [], b: [], c: [] }
      const call = async (at: number, each: Exclude<Step, { readonly do: 'cut' | 'move' }>): Promise<void> => {
        const invoke = ++moment
        const timed = (key: string) => ({ client: at, key, invoke, complete: moment, status: 'ok' as const })
        if (each.do === 'put' || each.do === 'give up') {
          const value = `v${at}`
          for (const key of each.names) requested[key]!.push(value)
          const put = { kind: 'put' as const, codec: 'utf8' as const, value: Buffer.from(value) }
          const writes = each.names.map((key) => ({ ...put, key: raw(key) }))
          const abort = new AbortController()
          if (each.do === 'give up') void s.schedule(Promise.resolve(), 'give up').then(() => abort.abort())
          const { signal } = abort
          const written = cluster.core.write({ conditions: [], writes, returnCurrent: false }, { signal })
          const status = await written.then(
            () => 'ok' as const,
            (error: HoldfastError) => (error.mayHaveBeenApplied ? 'info' : 'fail'),
          )
          moment++
          for (const key of each.names) history.push({ ...timed(key), op: 'put', value, status })
          return
        }
        const names = each.do === 'get' ? [each.name] : NAMES
        const before = names.map((key) => requested[key]!.length)
        const rows = await cluster.core.get(names.map(raw))
        moment++
        for (const [place, key] of names.entries()) {
          const row = rows[place] ?? null
          const result = row === null ? null : Buffer.from(row.value).toString()
          const seen = requested[key]!.indexOf(result ?? '')
          const kept = history.filter((call) => call.op === 'put' && call.key === key && call.status === 'ok')
          const unseen = requested[key]!.slice(seen + 1, before[place]!)
          expect(kept.filter((call) => call.op === 'put' && unseen.includes(call.value))).toEqual([])
          history.push({ ...timed(key), op: 'get', result })
        }
      }
      const calls: Promise<void>[] = []
      const take = (at: number, each: Step): void => {
        if (each.do === 'cut') maybeSplit(cluster, each)
        else if (each.do === 'move') move(cluster, each.leader)
        else calls.push(call(at, each))
      }
      const taken = steps.map((each, at) =>
        s.schedule(Promise.resolve(), `step ${at}: ${each.do}`).then(() => take(at, each)),
      )
      await finish(s, cluster, Promise.all(taken))
      await finish(s, cluster, Promise.all(calls))
      const verdict = checkLinearizability(history)
      if (verdict.kind === 'illegal') throw new Error(describeOperations(verdict.counterexample))
      expect(verdict.kind).toBe('legal')
      // Also delivers late copies of abandoned requests.
      while (s.count() > 0) await s.waitOne()
      // Nothing may be executed twice: a late answer is not a reason to repeat a request.
      for (const key of NAMES) {
        const written = cluster.written(raw(key))
        const abandoned = history
          .filter((call) => call.op === 'put' && call.status !== 'ok')
          .map((call) => 'value' in call && call.value)
        expect(written).toEqual(
          requested[key]!.filter((value) => written.includes(value) || !abandoned.includes(value)),
        )
      }
    }),
    times(300, 64),
  )
})

/**
 * Advances the time only when nothing else can happen: a client that was redirected repeatedly pauses before the next
 * attempt.
 */
async function finish(s: fc.Scheduler, cluster: ModelCluster, promise: Promise<unknown>): Promise<void> {
  let isDone = false
  const done = promise.finally(() => {
    isDone = true
  })
  done.catch(() => {})
  for (let idleRounds = 0; !isDone;) {
    await flushMicrotasks()
    if (s.count() > 0) await s.waitOne()
    else if (!isDone) {
      expect(++idleRounds).toBeLessThanOrEqual(IDLE_ROUNDS_MAX)
      cluster.clock.advance(CLIENT_PAUSE_MS_MAX)
    }
  }
  await done
}

function maybeSplit(cluster: ModelCluster, { at, leader: by }: { at: string; leader: number }): void {
  const key = raw(at)
  if (cluster.actualRoutes.every(({ descriptor }) => descriptor.span.start !== key)) cluster.split(key, by)
}

function move(cluster: ModelCluster, to: number): void {
  cluster.actualRoutes = cluster.actualRoutes.map(({ descriptor }) => ({ descriptor, leader: asNode(to) }))
}
