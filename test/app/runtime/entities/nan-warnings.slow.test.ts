import { expect, it } from 'vitest'
import { problemsText } from '../../../../cli/output/problems.js'
import { entity } from '../../../../src/app/index.js'
import { readAppHealth } from '../../../../src/platform/deploy/health.js'
import { type Fixture, scenario, setAppFormat } from './fixtures.js'
import { join } from './presence-fixture.js'

/** The line was stored before it had a quantity. */
const initialState = () => ({
  total: 0,
  divisor: 1,
  lines: [{} as { quantity: number }],
  counts: new Map<string, number>(),
})
type State = ReturnType<typeof initialState>

const CHANGES = {
  increment: ({ lines }) => lines[0]!.quantity++,
  sum: (state) => Object.assign(state, { total: 5 * state.lines[0]!.quantity }),
  push: ({ lines }) => lines.push({ quantity: 2 * lines[0]!.quantity }),
  count: ({ counts }) => counts.set('pen', counts.get('pen')! + 1),
  sumWithDefault: (state) => Object.assign(state, { total: 5 * (state.lines[0]!.quantity ?? 1) }),
  toggleDivisor: (state) => Object.assign(state, { divisor: 1 - state.divisor }),
} satisfies Record<string, (state: State) => unknown>
type Change = keyof typeof CHANGES

const Room = entity(
  'room',
  { shards: 1, initialState, events: { changed: (state, name: Change) => void CHANGES[name](state) } },
  {
    commands: { change: (ctx, name: Change) => ctx.emit('changed', name) },
    views: { total: (state) => state.total },
    live: {
      initialState: () => ({ mean: 0 }),
      tick(ctx, live) {
        live.mean = 0 / ctx.state.divisor
      },
      views: {},
    },
  },
)

/** Once the upgrade is finalized, no new NaN can be stored. */
function withRooms(body: (fixture: Fixture) => Promise<void>): Promise<void> {
  return scenario({ modules: [Room] }, async (fixture) => {
    await setAppFormat(fixture.cluster, 9)
    await body(fixture)
  })
}

const change = ({ app }: Fixture, name: Change) => app.entity(Room, 'a').change(name)
const warning = (place: string) => [{ kind: 'nan', id: 'a', cause: expect.stringContaining(`${place} is NaN`) }]

async function problemsAfter({ cluster: { db, clock } }: Fixture, ms: number) {
  await clock.sleep(ms)
  return (await readAppHealth({ db, nowMs: clock.nowMs(), mayRead: async () => true }, 'test')).problems
}

it.each<[Change, string]>([
  ['increment', 'state.lines[0].quantity'],
  ['sum', 'state.total'],
  ['push', 'state.lines[1].quantity'],
  ['count', 'state.counts[pen]'],
])('the reducer %s gets a warning for its NaN', (name, place) =>
  withRooms(async (fixture) => {
    await change(fixture, name)
    expect(await problemsAfter(fixture, 500)).toMatchObject(warning(place))
  }),
)

it('a reducer with a default gets no warning', () =>
  withRooms(async (fixture) => {
    await change(fixture, 'sumWithDefault')
    expect(await problemsAfter(fixture, 500)).toEqual([])
  }))

it('a tick has a warning for as long as it leaves NaN', () =>
  withRooms(async (fixture) => {
    await change(fixture, 'toggleDivisor')
    join(fixture.app, 'ann')
    expect(await problemsAfter(fixture, 5_000)).toMatchObject(warning('live.mean'))
    await change(fixture, 'toggleDivisor')
    expect(await problemsAfter(fixture, 5_000)).toEqual([])
  }))

it('the CLI counts the entities, and the log names the first', () =>
  withRooms(async (fixture) => {
    for (const id of ['a', 'b']) await fixture.app.entity(Room, id).change('sum')
    expect(problemsText(await problemsAfter(fixture, 500))).toMatch(/2 entities with NaN.*entity list room --failing/s)
    expect(fixture.hosts[0]!.logs.filter((line) => line.includes('is NaN'))).toEqual([
      expect.stringContaining('room/a'),
    ])
  }))

it('the NaN and its warning outlast their host', () =>
  withRooms(async (fixture) => {
    await change(fixture, 'sum')
    await fixture.hosts[0]!.close()
    await fixture.hosts[0]!.restart()
    expect(await fixture.app.entity(Room, 'a').query('total')).toBeNaN()
    expect(await problemsAfter(fixture, 500)).toMatchObject(warning('state.total'))
  }))

it.each<[string, (fixture: Fixture) => Promise<unknown>]>([
  ['corrected', (fixture) => change(fixture, 'sumWithDefault')],
  ['deleted', ({ app }) => app.deleteEntity(Room, 'a')],
])('the warning ends once the entity is %s', (_, repair) =>
  withRooms(async (fixture) => {
    await change(fixture, 'sum')
    await repair(fixture)
    expect(await problemsAfter(fixture, 35_000)).toEqual([])
  }),
)
