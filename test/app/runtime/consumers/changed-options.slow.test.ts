/** Each option of a consumer is changed, and compared with "Changing a consumer" in docs/reference/state-changes.md. */
import { describe, expect, it } from 'vitest'
import { type ConsumerOptions, consumer, entity } from '../../../../src/app/index.js'
import { changesBetween, startRelease } from '../changed-options.js'
import { errorOf, type Fixture, List, listEntity, scenario, take, upTo } from '../entities/fixtures.js'

type Options = Partial<ConsumerOptions<unknown>>

/** What the handler of the later release has met. */
interface Seen {
  readonly sizes: number[]
  readonly states: unknown[]
  readonly logs: string
  readonly wasPrompt: boolean
}

interface Option {
  readonly name: string
  /** Options under which `holds` is true, and others under which it is false. */
  readonly values: [Options, Options]
  readonly commits: number
  readonly misbehave?: (fixture: Fixture, call: number) => unknown
  readonly holds: (seen: Seen) => boolean
}

const hasDeadLetter = ({ logs }: Seen) => logs.includes('was dead-lettered')
const hasSingleCommits = ({ sizes }: Seen) => sizes.every((size) => size === 1)
const LINGER = { linger: '500ms' } as const

const OPTIONS: Option[] = [
  {
    name: 'batch.maxSize',
    values: [{ batch: { ...LINGER, maxSize: 1 } }, { batch: LINGER }],
    commits: 6,
    holds: hasSingleCommits,
  },
  {
    name: 'batch.maxBytes',
    values: [{ batch: { ...LINGER, maxBytes: 1 } }, { batch: LINGER }],
    commits: 6,
    holds: hasSingleCommits,
  },
  { name: 'batch.linger', values: [{}, { batch: { linger: '8s' } }], commits: 1, holds: ({ wasPrompt }) => wasPrompt },
  { name: 'withState', values: [{ withState: true }, {}], commits: 6, holds: ({ states }) => states.every(Boolean) },
  {
    name: 'maxAttempts',
    values: [{ maxAttempts: 1 }, {}],
    commits: 1,
    misbehave: (_, call) => call === 1 && JSON.parse('{'),
    holds: hasDeadLetter,
  },
  {
    name: 'timeout',
    values: [{ timeout: '100ms', maxAttempts: 1 }, { maxAttempts: 1 }],
    commits: 1,
    misbehave: ({ cluster }, call) => call === 1 && cluster.clock.sleep(500),
    holds: hasDeadLetter,
  },
]

function release(options: Options, onBatch: (batch: readonly object[]) => unknown = () => {}, source = List) {
  const notes = consumer('notes', { partitions: 1, ...options, source }, async (batch, ctx) => {
    await onBatch(batch)
    for (const { id, revision } of batch) ctx.put([id, revision], ((await ctx.get<number>([id, revision])) ?? 0) + 1)
  })
  return { modules: [notes] }
}

const countsOf = async ({ app }: Fixture) => (await take(99, app.consumer('notes').rows())).map(({ value }) => value)

describe.each(OPTIONS)('$name', ({ values, commits, misbehave, holds }) => {
  const cases = changesBetween(...values).flatMap((change) =>
    ['quiet', 'busy', 'overdue'].map((data) => ({ ...change, data })),
  )

  it.each(cases)(
    '$to applies after $way, to $data data, and each commit takes effect once',
    ({ from, to, way, data }) =>
      scenario({}, async (fixture) => {
        const { app, cluster } = fixture
        const seen = { sizes: [] as number[], states: [] as unknown[] }
        const onBatch = (batch: readonly { state?: unknown }[]) => {
          seen.sizes.push(batch.length)
          seen.states.push(...batch.map(({ state }) => state))
          return misbehave?.(fixture, seen.sizes.length)
        }
        // In the earlier release, the handler is still at work on the commits of a busy source.
        const hangs = () => data === 'busy' && new Promise(() => {})
        const { replace } = await startRelease(fixture, {
          from: release({ ...from, timeout: '1m' }, hangs),
          to: release(to, onBatch),
          way,
        })
        const add = () => Promise.all(upTo(commits).map((n) => app.entity(List, 'a').add(n)))
        await cluster.clock.sleep('1s')
        if (data === 'busy') await add()
        const host = await replace(data === 'overdue' ? add : undefined)
        if (data === 'quiet') await add()
        await cluster.clock.sleep('4s')
        const wasPrompt = seen.sizes.length > 0
        await cluster.clock.sleep('8s')
        expect(await countsOf(fixture)).toEqual(upTo(commits).map(() => 1))
        expect(holds({ ...seen, wasPrompt, logs: host.logs.join() })).toBe(to === values[0])
      }),
  )
})

it('a dead-lettered initial state is not delivered once withState is gone', () =>
  scenario({}, async (fixture) => {
    const batches: unknown[] = []
    await fixture.app.entity(List, 'a').add(1)
    const fails = release({ from: 'state', maxAttempts: 1 }, () => JSON.parse('{'))
    const to = release({}, (batch) => batches.push(batch))
    const { replace } = await startRelease(fixture, { from: fails, to, way: 'a deploy' })
    await fixture.cluster.clock.sleep('2s')
    await Promise.all([replace(), fixture.cluster.clock.sleep('4s')])
    expect(batches).toEqual([])
    expect(await fixture.app.consumer('notes').status()).toMatchObject({ deadLetters: [] })
  }))

describe('retentionHold', () => {
  const Brief = listEntity({ retention: '1s', shards: 1 })
  const limits = { timerIndexPeriodMs: 1_000 }
  const behind = (retentionHold: Options['retentionHold'] & {}) =>
    release({ retentionHold, timeout: '1h' }, () => new Promise(() => {}), Brief)

  it.each([...changesBetween('forever', '20s'), ...changesBetween('1h', '20s')])(
    'from $from to $to by $way deletes an unread commit only if the new hold has passed since',
    ({ from, to, way }) =>
      scenario({ modules: [Brief], limits }, async (fixture) => {
        const { app, cluster } = fixture
        const { replace } = await startRelease(fixture, { from: behind(from as never), to: behind(to as never), way })
        const isKept = async () => !(await errorOf(app.entity(Brief, 'a').stateAt(1))).startsWith('COMPACTED')
        for (const item of [1, 2]) await app.entity(Brief, 'a').add(item)
        await cluster.clock.sleep(from === '20s' ? '5s' : '40s')
        await replace()
        await cluster.clock.sleep('12s')
        expect(await isKept()).toBe(true)
        await cluster.clock.sleep('20s')
        expect(await isKept()).toBe(to !== '20s')
      }),
  )
})

describe('an option that is fixed when the consumer starts', () => {
  const Other = entity('other', { initialState: () => ({}), events: {} }, { commands: {} }) as unknown as typeof List

  it.each([
    ['earliest', 'now', 2],
    ['now', 'earliest', 1],
    ['state', 'now', 2],
  ] as const)('keeps the position if from changes from %s to %s', (from, to, count) =>
    scenario({}, async (fixture) => {
      const list = fixture.app.entity(List, 'a')
      await list.add(1)
      const { replace } = await startRelease(fixture, {
        from: release({ from }),
        to: release({ from: to }),
        way: 'a deploy',
      })
      await fixture.cluster.clock.sleep('1s')
      await Promise.all([replace(() => list.add(2)), fixture.cluster.clock.sleep('4s')])
      expect(await countsOf(fixture)).toEqual(upTo(count).map(() => 1))
    }),
  )

  it.each([
    ['more partitions', release({}), release({ partitions: 2 }), 'set partitions: 1'],
    ['fewer partitions', release({ partitions: 2 }), release({}), 'set partitions: 2'],
    ['another source', release({}), release({}, undefined, Other), 'give it another name'],
    ["from: 'state'", release({ from: 'now' }), release({ from: 'state' }), 'give it another name'],
  ])('refuses %s', (_, from, to, advice) =>
    scenario({}, async (fixture) => {
      const { replace } = await startRelease(fixture, { from, to, way: 'a deploy' })
      expect(await errorOf(replace())).toContain(advice)
    }),
  )
})
