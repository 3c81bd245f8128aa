import { describe, expect, it, vi } from 'vitest'
import { checkApp, graph, type OutputEvent, type Run, type TaskContext, task } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'
import { errorOf, type Fixture, scenario, take, upTo } from '../entities/fixtures.js'

type Handler = (ctx: TaskContext, sleep: (ms: number) => Promise<void>) => unknown
type Limits = NonNullable<Parameters<typeof scenario>[0]['limits']>

const SHARD = { app: 'test', type: 'chat', number: 0 }

/** Runs a test with the workflow `chat`, whose only step `answer` calls the handler on a worker of its own. */
function withChat(handler: Handler, body: (fixture: ChatFixture) => Promise<void>, limits: Limits = {}) {
  let clock: SimulatedCluster['clock']
  const options = { maxAttempts: 2, backoff: { initial: 100 } }
  const answer = task('answer', options, (ctx, _?: unknown) => handler(ctx, (ms) => clock.sleep(ms)))
  const chat = graph('chat', { shards: 1, retention: '1m' }, (w) => w.run(answer, w.restartInput('again')))
  const team = graph('team', { shards: 1 }, (w) => w.map(chat, [undefined, undefined]))
  const lead = graph('lead', { shards: 1 }, (w) => w.child(team, undefined))
  return scenario({ modules: [chat, team, lead], limits }, async (fixture) => {
    const { cluster, app } = fixture
    clock = cluster.clock
    const addWorker = () => cluster.host({ name: 'test', tasks: [answer], taskLivenessTimeout: '2s', limits })
    const worker = await addWorker()
    const addHost = () => cluster.host({ name: 'test', modules: [chat, team, lead], limits })
    await body({ ...fixture, worker, addWorker, addHost, start: () => app.start(chat, undefined, { id: 'c' }) })
  })
}

interface ChatFixture extends Fixture {
  readonly worker: Fixture['hosts'][number]
  addWorker(): Promise<unknown>
  addHost(): Promise<Fixture['hosts'][number]>
  start(): Promise<Run>
}

const readAll = (run: Run, after?: string) => take(Number.POSITIVE_INFINITY, run.output({ after }))
const shown = (events: readonly OutputEvent[]) => events.map((event) => ('chunk' in event ? event.chunk : event.type))

/** Writes the numbers up to `count`, with a pause after each. */
function counting(count: number, pauseMs: number): Handler {
  return async ({ write }, sleep) => {
    for (const number of upTo(count)) {
      write(number)
      await sleep(pauseMs)
    }
  }
}

async function storedRows({ db }: SimulatedCluster) {
  return take(Number.POSITIVE_INFINITY, db.scan<Uint8Array>({ prefix: keys.index(SHARD, 'output'), raw: true }))
}

describe('run.output', () => {
  it('yields any storable chunks in order, and ends with the run', () => {
    const chunks = ['text', '', { tool: 'search' }, new Date(5), new Uint8Array([1]), undefined, null, 7n]
    return withChat(
      ({ write }) => chunks.forEach(write),
      async ({ start }) => {
        const events = await readAll(await start())
        expect(events).toEqual(
          chunks.map((chunk) => ({ type: 'chunk', step: 'answer', chunk, position: expect.any(String) })),
        )
      },
    )
  })

  it('ends without events if nothing was written', () =>
    withChat(
      () => 'done',
      async ({ start }) => expect(await readAll(await start())).toEqual([]),
    ))

  it('delivers each chunk within 100 ms', () =>
    withChat(
      async ({ write, app }, sleep) => {
        for (const _ of upTo(50)) await sleep(20).then(() => write(app.nowMs()))
      },
      async ({ start, app }) => {
        const delaysMs: number[] = []
        for await (const event of (await start()).output()) delaysMs.push(app.nowMs() - Number(shown([event])))
        expect(delaysMs).toHaveLength(50)
        expect(Math.max(...delaysMs)).toBeLessThan(100)
      },
    ))

  it.each(['memory', 'the store'])('resumes after every position, from %s', (source) =>
    withChat(
      counting(20, 20),
      async ({ start, hosts }) => {
        const run = await start()
        const events = await readAll(run)
        if (source === 'the store') await hosts[0]!.restart()
        for (const [at, { position }] of events.entries())
          expect(await readAll(run, position)).toEqual(events.slice(at + 1))
        expect(shown(events)).toEqual(upTo(20))
      },
      { looseOutputRowsMax: 2 },
    ),
  )

  it('has all chunks once the result is known', () =>
    withChat(
      ({ write }) => Array(50).fill('x'.repeat(60_000)).forEach(write),
      async ({ start, worker }) => {
        const run = await start()
        await run.result()
        worker.crash()
        expect(await readAll(run)).toHaveLength(50)
      },
    ))

  it.each([100, 333, 700])('has each chunk once if the owner crashes after %i ms', (delayMs) =>
    withChat(counting(100, 10), async ({ start, hosts, cluster }) => {
      const events = readAll(await start())
      await cluster.clock.sleep(delayMs)
      await hosts[0]!.restart()
      expect(shown(await events)).toEqual(upTo(100))
    }),
  )

  it('keeps waiting while the run is stuck, and ends when it is terminated', () =>
    withChat(
      () => Promise.reject(new Error('no')),
      async ({ start, cluster }) => {
        const run = await start()
        const events = readAll(run)
        expect(await Promise.race([events, cluster.clock.sleep(45_000).then(() => 'waiting')])).toBe('waiting')
        await run.terminate()
        expect(await events).toEqual([])
      },
    ))

  it('ends when its signal aborts', () =>
    withChat(counting(100, 100), async ({ start }) => {
      const controller = new AbortController()
      const seen: OutputEvent[] = []
      for await (const event of (await start()).output({ signal: controller.signal }))
        if (seen.push(event) === 3) controller.abort()
      expect(shown(seen)).toEqual([1, 2, 3])
    }))

  it('fails if its app closes, because the output would otherwise seem complete', () =>
    withChat(counting(100, 100), async ({ start, cluster }) => {
      await start()
      const app = await cluster.app({ name: 'test' })
      const error = errorOf(readAll(app.getRun('chat', 'c')))
      await cluster.clock.sleep(500)
      await app.close()
      expect(await error).toMatch(/^CANCELLED/)
    }))

  it.each([
    { id: 'other', after: undefined, error: /^NOT_FOUND/ },
    { id: 'c', after: '12', error: /^INVALID_ARGUMENT.*after.*12/ },
    { id: 'c', after: 'abc-2-1', error: /^NOT_FOUND/ },
  ])('rejects the run $id with the position $after', ({ id, after, error }) =>
    withChat(counting(1, 0), async ({ start, app }) => {
      await start()
      expect(await errorOf(readAll(app.getRun('chat', id), after))).toMatch(error)
    }),
  )
})

describe('a step that has written is reset', () => {
  const failing = (attempts: number): Handler => {
    let calls = 0
    return ({ write }) => {
      calls++
      write(calls)
      if (calls <= attempts) throw new Error('no')
    }
  }

  it('by a retry', () =>
    withChat(failing(1), async ({ start }) => expect(shown(await readAll(await start()))).toEqual([1, 'reset', 2])))

  it('by a retry that writes nothing', () =>
    withChat(
      (ctx, sleep) => ctx.attempt === 1 && failing(1)(ctx, sleep),
      async ({ start }) => expect(shown(await readAll(await start()))).toEqual([1, 'reset']),
    ))

  it.each([
    { how: 'retry', repair: (run: Run) => run.retry(), expected: ['reset', 3] },
    { how: 'complete', repair: (run: Run) => run.complete('answer', 'by hand'), expected: ['reset'] },
    { how: 'restart', repair: (run: Run) => run.restart('again', { value: 1 }), expected: ['reset', 3] },
  ])("by an operator's $how", ({ repair, expected }) =>
    withChat(failing(2), async ({ start }) => {
      const run = await start()
      await errorOf(run.result())
      await repair(run)
      expect(shown(await readAll(run))).toEqual([1, 'reset', 2, ...expected])
    }),
  )

  it('when its worker crashes', () =>
    withChat(counting(5, 200), async ({ start, worker }) => {
      const run = await start()
      await take(2, run.output())
      await worker.restart()
      expect(shown(await readAll(run))).toEqual([1, 2, 'reset', 1, 2, 3, 4, 5])
    }))
})

describe('an owner that has been replaced without knowing it', () => {
  // Only the host that the caller prefers gets its reads.
  it.each([0, 1])('lets no reader skip the chunks that its successor stores (host %i)', (index) =>
    withChat(counting(400, 20), async ({ start, addHost, hosts, app, cluster }) => {
      const zombie = [hosts[0]!, await addHost()][index]!
      await cluster.clock.sleep(5_000)
      await errorOf(app.getRun('chat', 'other').result({ timeout: 500 }))
      zombie.partition('hosts')
      const reconnect = zombie.partition('callers')
      const run = await start()
      await take(1, run.output())
      reconnect()
      const readings = []
      for (const _ of upTo(20)) {
        readings.push(readAll(run))
        await cluster.clock.sleep(200)
      }
      const stored = shown(await readAll(run))
      for (const events of await Promise.all(readings)) expect(shown(events)).toEqual(stored)
    }),
  )
})

describe('a worker that was presumed lost', () => {
  const replaced = { replacementMs: 0, expected: [['old', 'reset', 'new'], 'replacement'] }

  it.each([
    { what: 'loses if it goes on writing', zombieChunks: ['z1', 'z2'], ...replaced },
    { what: 'loses if it only returns', zombieChunks: [], ...replaced },
    {
      what: 'wins with all its output if it ends before its replacement writes',
      zombieChunks: ['z1'],
      replacementMs: 2_000,
      expected: [['old', 'z1'], 'zombie'],
    },
  ])('$what', ({ zombieChunks, replacementMs, expected }) => {
    let calls = 0
    const handler: Handler = async ({ write }, sleep) => {
      calls++
      if (calls > 1) {
        await sleep(replacementMs)
        write('new')
        return sleep(5_000).then(() => 'replacement')
      }
      write('old')
      while (calls === 1) await sleep(100)
      await sleep(500)
      zombieChunks.forEach(write)
      return 'zombie'
    }
    return withChat(handler, async ({ start, worker, addWorker, cluster }) => {
      const run = await start()
      await take(1, run.output())
      await addWorker()
      worker.pause()
      while (calls === 1) await cluster.clock.sleep(100)
      worker.resume()
      expect([shown(await readAll(run)), await run.result()]).toEqual(expected)
    })
  })
})

describe('ctx.write', () => {
  const errorOfWrite = (write: () => void) => errorOf(Promise.resolve().then(write))

  it.each([
    { what: 'a function', chunks: [() => {}], error: /^INVALID_ARGUMENT: the chunk can't be stored/ },
    { what: 'a large chunk', chunks: ['x'.repeat(70_000)], error: /^TOO_LARGE.*split it/ },
  ])('rejects $what, and the task can go on', ({ chunks, error }) =>
    withChat(
      ({ write }) => errorOfWrite(() => chunks.forEach(write)),
      async ({ start }) => expect(await (await start()).result()).toMatch(error),
    ),
  )

  it.each([
    { limits: {}, error: /^TOO_LARGE: the output of this attempt/ },
    { limits: { unsentOutputBytesMax: 100_000 }, error: /^OVERLOADED/ },
  ])('stops an endless writer, with the limits $limits', ({ limits, error }) => {
    const handler: Handler = ({ write }) =>
      errorOfWrite(() => {
        for (;;) write('x'.repeat(60_000))
      })
    return withChat(
      handler,
      async ({ start }) => expect(await (await start()).result({ timeout: '1m' })).toMatch(error),
      limits,
    )
  })

  it('drops chunks once the handler has ended', () =>
    withChat(
      ({ write }, sleep) => {
        write('in time')
        void sleep(1).then(() => write('too late'))
      },
      async ({ start }) => expect(shown(await readAll(await start()))).toEqual(['in time']),
    ))
})

describe('the cost of output', () => {
  const tokens = (pauseMs: number): Handler => {
    return async ({ write }, sleep) => {
      for (const _ of upTo(1_000)) await sleep(pauseMs).then(() => write('token'))
    }
  }

  it.each([0, 20])('is under 7 stored bytes for a token of 5, with pauses of %i ms', (pauseMs) =>
    withChat(tokens(pauseMs), async ({ start, cluster }) => {
      const run = await start()
      await run.result({ timeout: '1m' })
      const rows = await storedRows(cluster)
      const keyBytes = 50
      expect(rows.reduce((sum, { value }) => sum + keyBytes + value.length, 0)).toBeLessThan(7_000)
      expect((await run.history()).at(-1)!.revision).toBe(3)
    }),
  )

  it('is no read of the store for 200 live readers, while another reader has stopped', () =>
    withChat(counting(20, 50), async ({ start, hosts }) => {
      const run = await start()
      const stalled = run.output()[Symbol.asyncIterator]()
      await stalled.next()
      const scan = vi.spyOn(hosts[0]!.db, 'scan')
      const all = await Promise.all(upTo(200).map(() => readAll(run)))
      expect(all.map(shown)).toEqual(Array(200).fill(upTo(20)))
      expect(scan).not.toHaveBeenCalled()
      expect(await take(100, { [Symbol.asyncIterator]: () => stalled })).toHaveLength(19)
    }))

  it.each([3, 1_000])('ends with retention, for %i rows', (rows) =>
    withChat(
      ({ write }) => upTo(rows).forEach(write),
      async ({ start, cluster }) => {
        await (await start()).result({ timeout: '1m' })
        expect(await storedRows(cluster)).toHaveLength(rows)
        await cluster.clock.sleep(70_000)
        expect(await storedRows(cluster)).toEqual([])
      },
      { outputBatchBytesMax: 1, timerIndexPeriodMs: 5_000 },
    ),
  )
})

it("a parent's stream links to each child that has output, at any depth", () =>
  withChat(
    ({ write, runId }) => write(runId),
    async ({ app }) => {
      const follow = (event: OutputEvent) =>
        event.type === 'child' ? readAll(app.getRun(event.workflow, event.id)) : []
      const ofLead = await readAll(await app.start('lead'))
      expect(ofLead).toMatchObject([{ type: 'child', step: 'team', workflow: 'team' }])
      const ofTeam = await follow(ofLead[0]!)
      expect(ofTeam.map((event) => 'item' in event && `${event.step} ${event.item}`).sort()).toEqual([
        'chat 0',
        'chat 1',
      ])
      for (const link of ofTeam) expect(shown(await follow(link))).toEqual(['id' in link && link.id])
    },
  ))

it.each([
  { id: 'gone', position: [2, 1], problem: 'chat/gone: it has no log' },
  { id: 'c', position: [9, 1], problem: 'chat/c: its output row 9,1 does not end at that position' },
])('check reports a stray output row: $problem', ({ id, position, problem }) =>
  withChat(counting(1, 0), async ({ start, cluster }) => {
    await (await start()).result()
    const [row] = await storedRows(cluster)
    const key = keys.index(SHARD, 'output', id, ...position)
    await cluster.db.batch([{ put: key, value: row!.value, codec: 'msgpack', raw: true }])
    expect((await checkApp(cluster.db, 'test')).problems).toContain(problem)
    await cluster.db.delete(key)
  }),
)
