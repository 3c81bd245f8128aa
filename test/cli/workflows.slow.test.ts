import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createApp, fn, graph, limit, type RunningApp, workflow } from '../../src/app/index.js'
import { RunHandle } from '../../src/app/runtime/caller/run.js'
import { connect } from '../../src/client/index.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { WAIT } from '../support/wait.js'
import { CliHarness } from './harness.js'

const greet = fn('greet', { shards: 1 }, (_, name: string) => `Hello, ${name.trim()}`)
const streams = fn('streams', { shards: 1, maxAttempts: 2, backoff: { initial: 1 } }, ({ write, attempt }) => {
  for (const chunk of attempt === 1 ? ['Hel'] : ['Hello', '\u001b\n', { n: 1 }]) write(chunk)
  if (attempt === 1) throw new Error('no')
  return 7
})
const waits = graph('waits', { shards: 1 }, (w) => w.waitForSignal('go'))
const parent = graph('parent', { shards: 1 }, (w) => w.child(waits, undefined))
const perTenant = limit('per-tenant', { concurrency: 1, perKey: true })
const serial = graph('serial', { shards: 1, limit: perTenant }, (w) => w.waitForSignal('go'))
const inOrder = limit('in-order', { concurrency: 1, ordered: true })
const refused = workflow('refused', { shards: 1, limit: inOrder }, (ctx) =>
  ctx.step('send', { maxAttempts: 1 }, () => Promise.reject(new Error('no'))),
)

let cluster: LocalCluster
let app: RunningApp
let cli: CliHarness
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await createApp(cluster.db, {
    name: 'shop',
    workflows: [greet, streams, serial, waits, parent, refused],
    watchdogTimeout: 0,
    logger: toLeveledLogger(silentLogger),
  })
  cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '2m'])

function spyOnResult() {
  const result = vi.spyOn(RunHandle.prototype, 'result')
  onTestFinished(() => result.mockRestore())
  return result
}

describe('holdfast invoke', () => {
  it('prints the result of a function, for which it waits as long as --timeout says', async () => {
    const result = spyOnResult()
    expect((await holdfast('invoke greet "Ada"')).json).toEqual(['Hello, Ada'])
    expect(result.mock.calls).toEqual([[{ timeout: 120_000 }]])
  })

  it('prints the exception of a function with its stack trace', async () => {
    expect(await holdfast('invoke greet 7')).toMatchObject({
      exit: 5,
      err: expect.stringMatching(/^rejected: FAILED: greet: TypeError: .*trim.*\n +at /),
    })
  })

  it('has a counterpart, workflow start, that prints only the name of the run', async () => {
    expect((await holdfast('workflow start greet "Bob" --id b')).out).toBe('greet/b\n')
  })
})

describe('a limit', () => {
  const output = async (line: string) => (await holdfast(line)).out
  beforeAll(async () => {
    await holdfast('workflow start serial --id first --fairness-key ann')
    await vi.waitFor(async () => expect(await output('limit list')).toContain('ann'), WAIT)
    await holdfast('workflow start serial --id second --fairness-key ann --priority 1')
    await vi.waitFor(async () => expect(await output('limit list')).toMatch(/shop +per-tenant +ann +1 +1 +1\n/), WAIT)
  })

  it('is listed by name with its holders and waiters', async () => {
    expect(await output('limit list per-tenant')).toMatch(
      /ann +serial\/first +holds .*\nann +serial\/second +waits, priority 1/,
    )
  })

  it('is shown by describe for a run that waits for it', async () => {
    expect(await output('workflow describe serial/second')).toContain('waiting for the limit per-tenant/ann')
  })
})

describe('holdfast workflow', () => {
  it('result waits without a time limit by default', async () => {
    await holdfast('invoke greet "Ada" --id a')
    const result = spyOnResult()
    expect((await cli.run(['workflow', 'result', 'greet/a'])).json).toEqual(['Hello, Ada'])
    expect(result.mock.calls).toEqual([[{ timeout: Number.POSITIVE_INFINITY }]])
  })

  it('result --follow prints what the steps write before the result', async () => {
    await app.start(streams, undefined, { id: 's' })
    const { out } = await holdfast('workflow result streams/s --follow')
    expect(out).toBe('[streams]\nHel\n[streams starts again]\nHello\\u001b\n{"n":1}\n7\n')
  })

  it('cancel ends a run together with the child run that describe shows', async () => {
    await holdfast('workflow start parent --id p')
    const [, child] = /open +'(.*)'/.exec((await holdfast('workflow describe parent/p')).out)!
    expect((await holdfast('workflow cancel parent/p')).exit).toBe(0)
    expect((await holdfast('workflow result parent/p')).err).toContain('CANCELLED')
    expect((await holdfast(`workflow describe ${child}`)).out).toMatch(/is cancelled.*parent: parent\/p/s)
  })

  it('cancel --all says how many runs it cancelled', async () => {
    await app.start(waits)
    expect((await holdfast('workflow cancel waits --all --status running')).out).toBe('1 cancelled\n')
  })

  it.each([
    ['cancel waits --status running', '--status selects runs, and requires --all'],
    ['terminate waits/w --since 2h', '--since selects runs, and requires --all'],
    ['cancel waits', 'expected WORKFLOW/ID, or a workflow with --all'],
    ['terminate waits --all', 'pass --status or --diverged'],
    ['terminate waits/w --all --status running', 'expected its name without an id'],
    ['restart waits --all', 'pass --status or --diverged'],
    ['retry waits --all --force', 'because force is set; to start a failed run over, use restart'],
    ['retry waits --all --wait', 'cannot be used with'],
    ['start waits/w', "pass the run's id with --id"],
  ])('%s is a usage error', async (line, message) => {
    expect(await holdfast(`workflow ${line}`)).toMatchObject({ exit: 2, err: expect.stringContaining(message) })
  })
})

it('describe names the stuck run that holds an ordered limit', async () => {
  for (const id of ['first', 'second']) await app.start(refused, undefined, { id })
  const advice = async () => (await holdfast('workflow describe refused/second')).err
  await expect.poll(advice, WAIT).toContain('The limit in-order is held by refused/first (stuck). A stuck run keeps')
  const { out } = await holdfast('limit list in-order')
  expect(out).toMatch(/in-order +1, ordered +1 +1\n/)
  // An ordered queue ignores priorities.
  expect(out).toMatch(/refused\/second +waits +\d/)
})
