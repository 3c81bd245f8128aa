// Changes `retention` and `expireAfter` between any two of three values, and compares when data goes with the rule in
// "Changing an option" of docs/reference/state-changes.md.
import { beforeAll, describe, expect, it } from 'vitest'
import { type App, entity, fn } from '../../../../src/app/index.js'
import { keys, type ShardRecord } from '../../../../src/app/model/entity/rows.js'
import type { SimulatedHost } from '../../../../src/testing/index.js'
import { errorOf } from '../entities/fixtures.js'
import { withHost } from '../workflows/fixtures.js'
import { Releases, WAYS, type Way } from './deploys.js'
import { OPTIONS } from './measure.js'

const DAY_MS = 86_400_000
const FOREVER = Number.POSITIVE_INFINITY

function noteOf(name: string, options: object) {
  return entity(
    name,
    { shards: 1, ...options, initialState: () => ({}), events: { wrote(_, _text: string) {} } },
    // The text is long enough for a snapshot, up to which a log can be trimmed.
    { commands: { write: (ctx) => ctx.emit('wrote', 'x'.repeat(5_000)) } },
  )
}

async function writeTwice(app: App, type: string, id: string): Promise<void> {
  await app.entity(type, id).write!()
  await app.entity(type, id).write!()
}

/** These two read the store, because a request would make a host claim the shard. */
const hasFirstCommit = async (app: SimulatedHost, type: string, id: string) =>
  (await app.db.get(keys.commit({ shard: { app: 'test', type, number: 0 }, id }, 1))) !== undefined
const exists = async (app: SimulatedHost, type: string, id: string) =>
  (await app.db.getEntry(keys.index({ app: 'test', type, number: 0 }, 'all', id))) !== undefined

const KINDS = {
  retention: {
    define: (name: string, days: number) => noteOf(name, { retention: days === FOREVER ? 'forever' : days * DAY_MS }),
    write: writeTwice,
    isKept: hasFirstCommit,
  },
  expireAfter: {
    define: (name: string, days: number) => noteOf(name, days === FOREVER ? {} : { expireAfter: days * DAY_MS }),
    write: writeTwice,
    isKept: exists,
  },
  runs: {
    define: (name: string, days: number) =>
      fn(name, { shards: 1, retention: days === FOREVER ? 'forever' : days * DAY_MS }, () => 'done'),
    write: async (app: App, type: string, id: string) => void (await (await app.start(type, null, { id })).result()),
    isKept: hasFirstCommit,
  },
}

const VALUES = [FOREVER, 30, 4]
const CHANGES = (['retention', 'expireAfter', 'runs'] as const).flatMap((kind) =>
  VALUES.flatMap((from) =>
    VALUES.filter((to) => to !== from).map((to) => ({ kind, from, to, type: `${kind}-${from}-${to}`.toLowerCase() })),
  ),
)
type Change = (typeof CHANGES)[number]

/** The day on which each id is written. The change is on day 0, and no host runs between the last write and then. */
const WRITTEN = { overdue: -35, old: -28, quiet: -9, busy: -9 }
type Id = keyof typeof WRITTEN
const IDS = Object.keys(WRITTEN) as Id[]
const CHECKED_DAYS = [0, 1, 3, 6, 20, 29, 39, 80]
/** A paused app is resumed on this day. */
const RESUMED = 1

/** A run cannot finish in a paused app, and cannot be busy once it has finished. */
const idsOf = ({ kind }: Change, { isPaused }: Way): Id[] =>
  kind !== 'runs' ? IDS : isPaused ? ['overdue'] : ['overdue', 'old', 'quiet']

/** Says by the reference whether the data must be there on a day, must be gone, or may be either. */
function expected({ kind, from, to }: Change, { isPaused }: Way, id: Id, day: number): boolean | 'either' {
  // A busy entity is called after each check, which creates it again if it has expired.
  const isActive = kind === 'expireAfter' && id === 'busy'
  const written = (isActive ? CHECKED_DAYS.findLast((each) => each < day) : undefined) ?? WRITTEN[id]
  const lateBy = (days: number) => (kind === 'retention' ? days / 4 : 0)
  if (!isPaused && written + from < WRITTEN.quiet)
    return written + from + lateBy(from) < WRITTEN.quiet ? false : 'either'
  if (isPaused && day < RESUMED) return true
  const endsOn = Math.max(written + to, Math.min(written + from, to))
  if (day < endsOn) return true
  // A log is trimmed in steps of a quarter of the retention.
  return day > endsOn + lateBy(Math.max(to, endsOn < to ? from : 0)) + (isPaused ? RESUMED : 0) ? false : 'either'
}

describe.each(WAYS)('$way', (way) => {
  const seen = new Map<string, boolean>()
  const release = (side: 'from' | 'to') => CHANGES.map((each) => KINDS[each.kind].define(each.type, each[side]))

  beforeAll(
    () =>
      withHost(
        release(way.isRollback ? 'to' : 'from'),
        async (scenario) => {
          const releases = new Releases(scenario)
          const write = (id: Id, changes = CHANGES) =>
            Promise.all(
              changes
                .filter((change) => idsOf(change, way).includes(id))
                .map(({ kind, type }) => KINDS[kind].write(releases.host, type, id)),
            )
          await write('overdue')
          if (way.isPaused) await releases.setPaused(true)
          await releases.deploy(release('from'))
          await releases.deploy(release('from'), '7d')
          await write('old')
          // This sets the expiry timer, which later calls do not move. So it fires soon after the change.
          await write(
            'quiet',
            CHANGES.filter(({ kind }) => kind === 'expireAfter'),
          )
          await releases.deploy(release('from'), '19d')
          await write('quiet')
          await write('busy')
          let today = WRITTEN.quiet
          for (const day of CHECKED_DAYS) {
            await releases.deploy(release('to'), (day - today) * DAY_MS)
            today = day
            if (way.isPaused && day === RESUMED) await releases.setPaused(false)
            for (const { kind, type } of CHANGES)
              for (const id of IDS) seen.set(`${type} ${id} ${day}`, await KINDS[kind].isKept(releases.host, type, id))
            await write('busy')
          }
        },
        OPTIONS,
      ),
    120_000,
  )

  it.each(CHANGES)('changes $kind from $from to $to days', (change) => {
    const wrong = idsOf(change, way).flatMap((id) =>
      CHECKED_DAYS.flatMap((day) => {
        const isKept = seen.get(`${change.type} ${id} ${day}`)
        return expected(change, way, id, day) === !isKept ? `${id} is ${isKept ? 'kept' : 'gone'} on day ${day}` : []
      }),
    )
    expect(wrong).toEqual([])
  })
})

it('a mistyped duration deletes nothing if it is corrected before it has passed', () => {
  const release = (typo?: '1h') => [
    noteOf('history', { retention: typo ?? '30d' }),
    noteOf('idle', { expireAfter: typo ?? '30d' }),
  ]
  return withHost(
    release(),
    async (scenario) => {
      const releases = new Releases(scenario)
      for (const type of ['history', 'idle']) await writeTwice(releases.host, type, 'a')
      await releases.deploy(release('1h'), '10d')
      await releases.deploy(release('1h'), '50m')
      await releases.deploy(release())
      await releases.deploy(release(), '1d')
      expect(await errorOf(releases.host.entity('history', 'a').stateAt(1))).toBe('no error')
      expect(await exists(releases.host, 'idle', 'a')).toBe(true)
    },
    OPTIONS,
  )
})

it('a retention that was shortened under 0.8.0 reaches the quiet entities after the upgrade', () =>
  withHost(
    [noteOf('note', {})],
    async (scenario) => {
      const { db } = scenario.cluster
      const releases = new Releases(scenario)
      await writeTwice(releases.host, 'note', 'a')
      await releases.host.close()
      const key = keys.shardRecord({ app: 'test', type: 'note', number: 0 })
      const { lifetimes: _, ...of08 } = (await db.get<ShardRecord>(key))!
      await db.put(key, of08, { codec: 'msgpack' })
      const release = [noteOf('note', { retention: '1h' })]
      await releases.deploy(release, '80d')
      await releases.deploy(release, '2h')
      expect(await hasFirstCommit(releases.host, 'note', 'a')).toBe(false)
    },
    OPTIONS,
  ))
