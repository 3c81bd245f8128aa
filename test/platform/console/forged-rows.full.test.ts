// An app stores rows that take gigabytes to read. The tools are real processes, with a heap that those would overflow.
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createApp, entity } from '../../../src/app/index.js'
import { DeltaTag } from '../../../src/app/model/entity/delta/format.js'
import { keys } from '../../../src/app/model/entity/rows.js'
import { encode } from '../../../src/app/model/entity/values/values.js'
import type { Holdfast } from '../../../src/client/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { PATHS, urlOf } from '../../../src/platform/console/layout.js'
import { EMPTY_SPEC } from '../../../src/platform/deploy/rows.js'
import { CliProcess } from '../../cli/cli-process.js'
import { ServerFixture } from '../../server/support.js'

const { array, edit, rearrange } = DeltaTag
const ROWS = 20
/** Each byte decodes to an object. */
const padding = Array.from({ length: 900_000 }, () => ({}))
const times = <T>(length: number, item: (at: number) => T) => Array.from({ length }, (_, at) => item(at))
const RAW = { raw: true, codec: 'msgpack' } as const
const Box = entity(
  'box',
  { shards: 1, initialState: () => ({ n: 0 }), events: { added: (state) => void state.n++ } },
  { createdBy: 'any', commands: { add: (ctx) => ctx.emit('added') } },
)

const fixture = new ServerFixture()
let db: Holdfast

beforeAll(async () => {
  db = await fixture.connect(await fixture.cluster(1))
})
afterAll(() => fixture.clear())

async function createBox(app: string) {
  const host = await createApp(db, { name: app, modules: [Box], watchdogTimeout: 0, timeout: '1m' })
  await host.entity(Box, 'a').add()
  await host.close()
  return { shard: { app, type: 'box', number: 0 }, id: 'a' }
}

function startCli(...argv: string[]): CliProcess {
  const env = { NODE_OPTIONS: '--max-old-space-size=768' }
  const cli = new CliProcess([...argv, '-e', fixture.nodes[0]!.client, '--timeout', '1m'], { env })
  onTestFinished(() => void cli.child.kill('SIGKILL'))
  return cli
}

async function readPage(path: string): Promise<string> {
  const cli = startCli('console', '--listen', '127.0.0.1:0')
  await expect.poll(() => cli.out).toContain('http://')
  return (await fetch(/http:\/\/[\d.:]+/.exec(cli.out)![0] + path)).text()
}

const readBoxPage = (app: string) => readPage(urlOf(PATHS.entity, { app, type: 'box', id: 'a' }))

describe.each([
  ['copies', [[array, ['x'.repeat(10_000)]], ...times(20, (n) => [rearrange, 2 ** n, 2 ** (n + 1), [0, 2 ** n]])]],
  ['lengths', times(100, (key) => [edit, key, [array, []], key, [edit, 'length', 2 ** 22]])],
])('deltas whose %s make a huge state', (app, deltas) => {
  const REFUSAL = /larger state than a host|malformed delta/
  beforeAll(async () => {
    const commit = { timeMs: Date.now(), events: [], deltas: deltas.map((delta) => encode(delta).slice()) }
    await db.put(keys.commit(await createBox(app), 2), encode(commit), RAW)
  })

  it('are refused by the console', async () => {
    expect(await readBoxPage(app)).toMatch(REFUSAL)
  })

  it('are refused by an export', async () => {
    const cli = startCli('export', '--app', app, '-o', join(await fixture.folder(), 'export'))
    await cli.ended
    expect(cli.err).toMatch(REFUSAL)
  })
})

it('the console refuses an entity with huge commits', async () => {
  const key = await createBox('commits')
  const commit = encode({ timeMs: Date.now(), padding }).slice()
  for (let row = 0; row < ROWS; row++) await db.put(keys.commit(key, 2 + row), commit, { raw: true, codec: 'bytes' })
  expect(await readBoxPage('commits')).toContain('TOO_LARGE')
})

it('`holdfast logs` refuses huge lines', async () => {
  await db.put(deployKeys.spec('lines'), EMPTY_SPEC)
  const batch = encode([{ time: 1, level: 'info', text: '', host: '', release: 1, padding }]).slice()
  for (let row = 0; row < ROWS; row++)
    await db.put([...deployKeys.logs('lines'), 'batches', 1, `${row}`, 1], batch, RAW)
  const cli = startCli('logs', 'lines')
  await cli.ended
  expect(cli.err).toContain('TOO_LARGE')
})
