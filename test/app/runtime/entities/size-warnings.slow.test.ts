import { expect, it, vi } from 'vitest'
import { problemsText } from '../../../../cli/output/problems.js'
import { entity } from '../../../../src/app/index.js'
import { EntityMachine } from '../../../../src/app/model/entity/machine.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { readAppHealth } from '../../../../src/platform/deploy/health.js'
import { type Fixture, scenario, upTo } from './fixtures.js'
import { join } from './presence-fixture.js'

const KiB = 1024
const initialState = () => ({ text: '', visits: 0, fans: [] as string[], slug: 'a', summary: '', trail: 0 })
type State = ReturnType<typeof initialState>
const SHARD = { app: 'test', type: 'room', number: 0 }

const Room = entity(
  'room',
  {
    shards: 1,
    initialState,
    events: {
      edited: (state, fields: Partial<State>) => void Object.assign(state, fields),
      resized: (state, bytes: number) => void Object.assign(state, { text: 'x'.repeat(bytes) }),
    },
    indexes: { byFan: { on: ['fans'], include: ['summary'] }, bySlug: { on: ['slug'] } },
  },
  {
    createdBy: 'any',
    commands: {
      edit: (ctx, fields: Partial<State>) => ctx.emit('edited', fields),
      resize: (ctx, bytes: number) => ctx.emit('resized', bytes),
      remind(ctx, count: number) {
        for (const n of upTo(count)) ctx.setTimer(`remind:${String(n).padStart(100, '0')}`, '1d')
      },
    },
    timers: { remind() {} },
    live: {
      initialState: () => ({ trail: '' }),
      tick(ctx, live) {
        if (live.trail.length !== ctx.state.trail) live.trail = 'x'.repeat(ctx.state.trail)
      },
      views: {},
    },
  },
)

const fans = (count: number) => upTo(count).map((n) => `fan ${n}`)
const withRooms = (body: (fixture: Fixture) => Promise<void>) => scenario({ modules: [Room] }, body)

async function problemsAfter({ cluster: { db, clock } }: Fixture, ms: number) {
  await clock.sleep(ms)
  return (await readAppHealth({ db, nowMs: clock.nowMs(), mayRead: async () => true }, 'test')).problems
}

const warning = (text: string) => [{ kind: 'size', count: 1, id: 'a', cause: expect.stringContaining(text) }]

it.each<{ text: string; below: Partial<State>; above: Partial<State> }>([
  {
    text: 'its state has reached 50% of the limit of 900 KiB',
    below: { text: 'x'.repeat(440 * KiB) },
    above: { text: 'x'.repeat(460 * KiB) },
  },
  {
    text: 'the number of its index entries has reached 50% of the limit of 400 entries',
    below: { fans: fans(199) },
    above: { fans: fans(200) },
  },
  {
    text: 'the size of its index entries has reached 70% of the limit of 256 KiB',
    below: { fans: fans(100), summary: 'x'.repeat(KiB) },
    above: { summary: 'x'.repeat(1_900) },
  },
  {
    text: 'a key in the index bySlug has reached 50% of the limit of 1 KiB',
    below: { slug: 'x'.repeat(500) },
    above: { slug: 'x'.repeat(520) },
  },
  {
    text: 'what the index byFan includes has reached 50% of the limit of 16 KiB',
    below: { fans: fans(1), summary: 'x'.repeat(8_000) },
    above: { summary: 'x'.repeat(8_300) },
  },
])('warns while $text', ({ text, below, above }) =>
  withRooms(async (fixture) => {
    const room = fixture.app.entity(Room, 'a')
    await room.edit(below)
    expect(await problemsAfter(fixture, 500)).toEqual([])
    await room.edit(above)
    expect(await problemsAfter(fixture, 33_000)).toMatchObject(warning(text))
    await room.edit(below.summary === undefined ? below : { summary: below.summary })
    expect(await problemsAfter(fixture, 33_000)).toEqual([])
  }),
)

it('notices growth and shrinkage by small events, which cause no snapshot', () =>
  withRooms(async (fixture) => {
    const room = fixture.app.entity(Room, 'a')
    await room.resize(800 * KiB)
    expect(await problemsAfter(fixture, 500)).toMatchObject(warning('its state has reached 80%'))
    await room.resize(0)
    expect(await problemsAfter(fixture, 33_000)).toEqual([])
  }))

it('counts timers toward the state', () =>
  withRooms(async (fixture) => {
    await fixture.app.entity(Room, 'a').remind(4_500)
    expect(await problemsAfter(fixture, 500)).toMatchObject(warning('its state has reached 50%'))
  }))

it('warns of a large live state', () =>
  withRooms(async (fixture) => {
    const room = fixture.app.entity(Room, 'a')
    await room.edit({ trail: 200 * KiB })
    join(fixture.app, 'ann')
    expect(await problemsAfter(fixture, 5_000)).toMatchObject(warning('its live state has reached 70%'))
  }))

it('shows in the CLI, with a remedy and the command that lists all such entities', () =>
  withRooms(async (fixture) => {
    for (const id of ['a', 'b']) await fixture.app.entity(Room, id).edit({ fans: fans(300) })
    const text = problemsText(await problemsAfter(fixture, 500))
    expect(text).toContain('test/room: 2 entities near a size limit')
    expect(text).toContain('move what grows into rows or into other entities')
    expect(text).toContain('holdfast entity list room --failing --app test')
  }))

it('outlasts its host, and makes the next one load nothing', () =>
  withRooms(async (fixture) => {
    await fixture.app.entity(Room, 'a').resize(500 * KiB)
    await fixture.hosts[0]!.close()
    const measurements = vi.spyOn(EntityMachine.prototype, 'measureStateBytes')
    await fixture.hosts[0]!.restart()
    expect(await problemsAfter(fixture, 5_000)).toMatchObject(warning('its state'))
    expect(measurements).not.toHaveBeenCalled()
    measurements.mockRestore()
  }))

it('leaves no row behind once the entity is deleted, even by the first call to a new host', () =>
  withRooms(async (fixture) => {
    await fixture.app.entity(Room, 'a').edit({ fans: fans(300), text: 'x'.repeat(500 * KiB) })
    await fixture.hosts[0]!.close()
    await fixture.hosts[0]!.restart()
    await fixture.app.deleteEntity(Room, 'a')
    expect(await problemsAfter(fixture, 500)).toEqual([])
    expect(await fixture.cluster.db.get(keys.index(SHARD, 'failures', 'a'))).toBeUndefined()
  }))

it('many commands on a large entity measure it once, and write its warning once', () =>
  withRooms(async ({ app, cluster }) => {
    const measurements = vi.spyOn(EntityMachine.prototype, 'measureStateBytes')
    const readVersion = async () => (await cluster.db.getEntry(keys.index(SHARD, 'failures', 'a')))!.version
    const room = app.entity(Room, 'a')
    await room.edit({ fans: fans(200), text: 'x'.repeat(500 * KiB) })
    await room.edit({ visits: 1 })
    const version = await readVersion()
    for (const n of upTo(20)) await room.edit({ fans: fans(201 + n) })
    expect(measurements).toHaveBeenCalledOnce()
    expect(await readVersion()).toBe(version)
    measurements.mockRestore()
  }))
