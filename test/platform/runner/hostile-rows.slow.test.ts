// Tests the table "Who writes and reads which rows" of docs/reference/security.md. One runner has two apps. Each field of
// each row of the blog is replaced with hostile values, and the shop must not notice.
import { describe, expect, it } from 'vitest'
import { expectDeletable } from '../../../cli/data/write-guard.js'
import { entity } from '../../../src/app/index.js'
import { indexKeys } from '../../../src/app/model/entity/indexes/rows.js'
import { keys, type RowKey } from '../../../src/app/model/entity/rows.js'
import { MalformedRowError } from '../../../src/app/runtime/base/row-shapes.js'
import { readHosts } from '../../../src/app/runtime/storage/inspect/lists.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import { encodeValue } from '../../../src/client/data/values.js'
import { Permissions } from '../../../src/common/access/permissions.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { readAppHealth } from '../../../src/platform/deploy/health.js'
import { appendLogs, readLogs } from '../../../src/platform/deploy/logs.js'
import { listReleases } from '../../../src/platform/deploy/releases.js'
import { readRunners } from '../../../src/platform/deploy/status.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, Platform } from '../../sim/serverless/platform.js'
import { HOSTILE_VALUES } from '../../support/hostile-msgpack.js'

const BLOG = 'blog'
const ROLES = ['view:blog/post', 'repair:blog/*', 'host:blog', 'deploy:blog', 'runner:blog']
const OUTSIDER = new Permissions(['host:shop', 'deploy:shop', 'runner:shop', 'operate', 'backup'])

const ROWS: [kind: string, prefix: RowKey, writers: string][] = [
  ['wake key', deployKeys.wake(BLOG), 'view repair host deploy runner'],
  ['entry in the list of apps', keys.apps(BLOG), 'host deploy'],
  ['home', deployKeys.home(BLOG), 'host deploy'],
  ['host', keys.hosts(BLOG), 'host'],
  ['heartbeat of a host', [['$app', BLOG], 'heartbeats'], 'host'],
  ['entity type', keys.entityTypes(BLOG), 'host'],
  ['index catalog', indexKeys.catalog(BLOG), 'host'],
  ['shard record', keys.shardRecord({ app: BLOG, type: 'post', number: 0 }), 'host'],
  ['spec', deployKeys.spec(BLOG), 'deploy'],
  ['release', deployKeys.release(BLOG), 'deploy'],
  ['manifest', deployKeys.manifest(BLOG), 'deploy runner'],
  ['plan', deployKeys.plan(BLOG), 'runner'],
  ['batch of logs', [...deployKeys.logs(BLOG), 'batches'], 'runner'],
  ['runner', deployKeys.appRunner(BLOG), 'runner'],
  ['heartbeat of a runner', deployKeys.appRunnerHeartbeat(BLOG), 'runner'],
]

const Post = entity(
  'post',
  {
    shards: 1,
    initialState: () => ({ likes: 0 }),
    indexes: { top: { on: ['likes'] } },
    events: { liked: (state) => void state.likes++ },
  },
  { createdBy: 'any', commands: { like: (ctx) => ctx.emit('liked') } },
)
const PROGRAM = { settings: SETTINGS, load: () => [Post] }
/** This object cannot be converted to a string or a number. */
const INCONVERTIBLE = { toString: 0, valueOf: 0 }
const DEEP = Buffer.concat([Buffer.alloc(2_000, 0x91), Buffer.of(0)])

/** Yields the value with one part after another replaced. */
function* mutationsOf(value: unknown): Generator<unknown> {
  yield INCONVERTIBLE
  if (typeof value !== 'object' || value === null) return
  for (const [name, part] of Object.entries(value))
    for (const mutated of mutationsOf(part)) yield Object.assign(structuredClone(value), { [name]: mutated })
}

/** This does without `Platform.run`, whose own checks trust the plans. */
async function withTwoApps(body: (platform: Platform) => Promise<void>): Promise<void> {
  const platform = new Platform({ seed: 1, nodes: 1 })
  await platform.cluster.start()
  await platform.cluster.run(async () => {
    await platform.addMachine({ apps: [APP, BLOG] })
    await platform.addMachine({ name: 'of the blog', apps: [BLOG] })
    for (const app of [APP, BLOG]) await platform.deploy(PROGRAM, { app })
    await like(platform, BLOG)
    await appendLogs(platform.db, BLOG, 'a', [{ time: 1, level: 'info', text: 'hi', host: 'host-1', release: 1 }])
    await body(platform)
  }, 3_600_000)
  expect(platform.cluster.violations).toEqual([])
}

async function like(platform: Platform, app: string): Promise<void> {
  const caller = await platform.addCaller(app)
  await caller.entity(Post, 'first').like()
  await caller.close()
}

async function firstRow({ db }: Platform, prefix: RowKey) {
  const exact = await db.getEntry(prefix)
  if (exact !== undefined) return exact
  for await (const entry of db.scan({ prefix, limit: 1 })) return entry
  return expect.unreachable(`there is no row under ${prefix}`)
}

/** Reads what the CLI and the console show. A row that they refuse must be one that the CLI can delete. */
async function readAsOperator(platform: Platform, key: RowKey): Promise<void> {
  const { db } = platform
  const nowMs = platform.clock.wallMs()
  const results = await Promise.allSettled([
    readAppHealth({ db, nowMs, mayRead: async () => true }, BLOG),
    platform.status(BLOG),
    readHosts(db, [BLOG], nowMs),
    listReleases({ db, app: BLOG }),
    readLogs(db, BLOG),
  ])
  const errors = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))
  expect(errors.filter((error) => !(error instanceof MalformedRowError))).toEqual([])
  // The scaler repairs a plan by itself.
  if (errors.length > 0 && !key.includes('plan')) await expectDeletable(db, key)
}

describe.each(ROWS)("the blog's %s", (_, prefix, writers) => {
  it(`can be written only with: ${writers}`, () => {
    const allowed = ROLES.filter((role) => new Permissions([role]).allowsKey('write', encodeKey(prefix)))
    expect(allowed.map((role) => role.split(':')[0]).join(' ')).toBe(writers)
    expect(OUTSIDER.allowsKey('write', encodeKey(prefix))).toBe(false)
  })

  it('harms neither the runner nor the shop, whatever it holds', () =>
    withTwoApps(async (platform) => {
      const { db } = platform
      await db.put(deployKeys.wake(BLOG), null)
      const { key, value } = await firstRow(platform, prefix)
      const host = await firstRow(platform, keys.hosts(BLOG))
      const runnerKeys = [deployKeys.appRunner, deployKeys.appRunnerHeartbeat].map((keyOf) => keyOf(BLOG))
      const ofRunner = await Promise.all(runnerKeys.map((each) => firstRow(platform, each)))
      await platform.untilAsleep(150_000)
      // From here on, the attacker writes the rows of the blog's own host and runner.
      platform.machines[1]!.crash()
      const encoded = [...mutationsOf(value)].map((each) => encodeValue(each, 'msgpack'))
      for (const bytes of [HOSTILE_VALUES['shared references'], DEEP, ...encoded]) {
        for (const row of `${prefix}`.includes('$runners') ? ofRunner : [host]) await db.put(row.key, row.value)
        await db.put(key, bytes, { raw: true, codec: 'msgpack' })
        await db.put(deployKeys.runnersChanged(), null)
        await readAsOperator(platform, key as RowKey)
        await platform.sleep(1_100)
        expect(await platform.status(APP)).toMatchObject({ state: 'asleep' })
      }
      await db.put(key, { generation: 1, hosts: 7, history: 7, processes: 7, apps: 7 })
      await like(platform, APP)
    }))
})

it.each(['spec', 'plan'] as const)('an app can be deployed again after its malformed %s was deleted', (row) =>
  withTwoApps(async (platform) => {
    await platform.db.put(deployKeys[row](BLOG), 'garbage')
    await platform.db.delete(deployKeys[row](BLOG))
    expect(await platform.deploy(PROGRAM, { app: BLOG })).toMatchObject({ release: 2 })
    await like(platform, BLOG)
  }),
)

it('a runner of the blog cannot pose as one of the shop', () =>
  withTwoApps(async (platform) => {
    const { db, clock } = platform
    const { key, value } = await firstRow(platform, deployKeys.appRunner(BLOG))
    await db.put(key, { ...(value as object), app: null, apps: null, publicKey: 'stolen' })
    expect(await readRunners(db, APP, clock.wallMs())).toMatchObject([{ publicKey: null }])
  }))

it("the blog's rows have no details of the shop's hosts", () =>
  withTwoApps(async (platform) => {
    await like(platform, APP)
    await platform.sleep(1_500)
    const runners = await readRunners(platform.db, BLOG, platform.clock.wallMs())
    const ofShop = runners.flatMap(({ processes }) => processes).filter(({ app }) => app === APP)
    expect(ofShop).toMatchObject([{ httpAddress: null, load: null }])
  }))

it('a runner with --apps takes over from a crashed runner of all apps', () =>
  new Platform({ seed: 1, nodes: 1 }).run(async (platform) => {
    const ofAll = await platform.addMachine()
    await platform.deploy(PROGRAM)
    await platform.addMachine({ apps: [APP] })
    ofAll.crash()
    await like(platform, APP)
    expect(platform.children(APP)).toHaveLength(1)
  }))
