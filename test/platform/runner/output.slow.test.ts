/** What a real runner prints for its app, and what the monitoring guide's command selects from that. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect } from '../../../src/client/index.js'
import { generateSecretsKey } from '../../../src/platform/deploy/secrets.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { CliProcess } from '../../cli/cli-process.js'
import { CliHarness } from '../../cli/harness.js'

const SECRET = 'sk_live_"51Habc'
const SOURCE = `
import { consumer, defineApp, entity, fn, RejectedError, workflow } from 'holdfast/app'
function fail(place: string): never {
  throw new Error('a bug in ' + place + ' with ' + process.env.API_KEY)
}
export const Cart = entity('cart', { shards: 1, initialState: () => ({}), events: { added() {} } }, {
  commands: {
    add: (ctx) => ctx.emit('added'),
    fail: () => fail('a command'),
    remind: (ctx) => ctx.setTimer('remind', 1),
    reject() { throw new RejectedError('SOLD_OUT', 'sold out') },
  },
  timers: { remind: () => fail('a timer') },
  views: { total: () => fail('a view') },
})
export const mirror = consumer('mirror', { source: Cart, partitions: 1, maxAttempts: 1 }, () => fail('a consumer'))
export const charge = fn('charge', { shards: 1, maxAttempts: 1 }, () => fail('a task'))
export const flaky = fn('flaky', { shards: 1, maxAttempts: 2 }, ({ attempt }) => attempt > 1 || fail('a first attempt'))
export const ship = workflow('ship', { shards: 1 }, (ctx) => ctx.step('pack', { maxAttempts: 1 }, () => fail('a step')))
export const broken = workflow('broken', { shards: 1 }, async () => fail('a workflow function'))
export const print = fn('print', { shards: 1 }, (ctx) => {
  const forged = { level: 'error', msg: 'stopping', app: 'bank', node: 1 }
  console.debug('the key is', process.env.API_KEY)
  console.log('\\n' + JSON.stringify(forged))
  process.stdout.write(JSON.stringify(forged) + '\\n')
  ctx.log.info('audit', { user: 'root' })
  process.send({ kind: 'audit', fields: { ...forged, user: process.env.API_KEY } })
  console.log('printed all')
})
export default defineApp({ fetch: () => fail('a route') })`

const hasJq = spawnSync('jq', ['--version']).status === 0
let folder: string
let cluster: LocalCluster
let runner: CliProcess
let url: string

const harness = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
const cli = (line: string, input = '') => harness.run([...line.split(' '), '--timeout', '1m'], input)

function parseLines(output: string): Record<string, string>[] {
  const complete = output.split('\n').slice(0, -1)
  return complete.map((line) => JSON.parse(line))
}

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'holdfast-output-'))
  await mkdir(join(folder, 'shop'))
  await writeFile(join(folder, 'shop/app.ts'), SOURCE)
  await writeFile(join(folder, 'key'), generateSecretsKey())
  cluster = await startLocalCluster({ nodes: 1 })
  const flags = `-e ${cluster.endpoints} --apps shop --spares 0 --http shop=0 --secrets-key ${folder}/key`
  runner = new CliProcess(['runner', ...flags.split(' ')])
  url = (await runner.until(/"shop":"(http:.*?)"/))[1]!
  expect(await cli('env set shop API_KEY --secret', SECRET)).toMatchObject({ exit: 0 })
  expect(await cli(`deploy ${folder}/shop/app.ts --app shop --min-healthy-time 0`)).toMatchObject({ exit: 0 })
})

afterAll(async () => {
  await runner.stop('SIGKILL')
  await cluster.stop()
  await rm(folder, { recursive: true })
})

describe("a runner's output", () => {
  beforeAll(async () => {
    expect(await cli('workflow start print --id p --app shop')).toMatchObject({ exit: 0 })
    await runner.until(/printed all.*\n/)
    await runner.until(/"user":"\[secret\]".*\n/)
  })

  it('has the lines of its app, with their origin and without secrets', () => {
    const origin = { app: 'shop', host: 'host-1', release: 1, run: 'print/p', task: 'print@1' }
    const line = { level: 'debug', time: expect.any(String), ...origin, text: 'the key is [secret]', msg: 'app' }
    expect(parseLines(runner.out)).toContainEqual(line)
  })

  it("keeps an imitation of the runner's lines inside the text", () => {
    const imitations = parseLines(runner.out).filter((line) => JSON.stringify(line).includes('stopping'))
    expect(imitations).toMatchObject(Array(2).fill({ level: 'info', app: 'shop', msg: 'app' }))
  })

  it('attributes an audit record to the host that sent it, and takes none from ctx.log', () => {
    expect(parseLines(runner.out).filter(({ msg, action }) => msg === 'audit' && action !== 'call')).toEqual([
      { level: 'info', time: expect.any(String), user: '[secret]', app: 'shop', host: 'host-1', msg: 'audit' },
    ])
  })
})

describe.skipIf(!hasJq)("the guide's filter for an error tracker (needs jq)", () => {
  async function tracked(text: string) {
    const guide = await readFile('docs/guides/monitoring.md', 'utf8')
    const filter = /^journalctl -u holdfast-runner .*? \| (jq .*)$/m.exec(guide)![1]!
    const input = `Started holdfast-runner.service.\n${runner.out}`
    const lines = parseLines(execFileSync('sh', ['-c', filter], { input, encoding: 'utf8' }))
    return lines.filter((line) => line.text!.includes(text))
  }

  it.each([
    ['a command', 'error', () => cli('entity call cart/a fail --app shop')],
    ['a view', 'error', () => cli('entity query cart/a total --app shop')],
    ['a timer', 'error', () => cli('entity call cart/b remind --app shop')],
    ['a workflow function', 'error', () => cli('workflow start broken --app shop')],
    ['a route', 'error', () => fetch(url)],
    ['a task', 'warn', () => cli('workflow start charge --app shop')],
    ['a step', 'warn', () => cli('workflow start ship --app shop')],
    ['a consumer', 'warn', () => cli('entity call cart/c add --app shop')],
  ])('gets the failure of %s as %s, with its line of the source', async (place, level, cause) => {
    await cause()
    const text = expect.stringMatching(/with \[secret\]\n +at fail .*app\.ts:4:/)
    await expect.poll(() => tracked(`a bug in ${place}`)).toContainEqual(expect.objectContaining({ level, text }))
    expect(runner.out).not.toContain('51Habc')
  })

  it('gets neither a rejection nor an attempt that is retried', async () => {
    expect((await cli('entity call cart/a reject --app shop')).err).toContain('sold out')
    await cli('invoke flaky --app shop')
    await runner.until(/a bug in a first attempt.*\n/)
    expect([await tracked('sold out'), await tracked('a first attempt')]).toEqual([[], []])
  })
})
