import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { RunHandle } from '../../src/app/host/caller/run.js'
import { createApp, fn, type RunningApp, workflow } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { CliHarness } from './harness.js'

const greet = fn('greet', { shards: 1 }, (_, name: string) => `Hello, ${name.trim()}`)
const waits = workflow('waits', { shards: 1 }, (w) => w.waitForSignal('go'))
const parent = workflow('parent', { shards: 1 }, (w) => w.child(waits, undefined))

let cluster: LocalCluster
let app: RunningApp
let cli: CliHarness
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await createApp(cluster.db, {
    name: 'shop',
    functions: [greet],
    workflows: [waits, parent],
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

  it('prints only the name of the run with --async', async () => {
    expect((await holdfast('invoke greet "Bob" --id b --async')).out).toBe('greet/b\n')
  })
})

describe('holdfast workflow', () => {
  it('result waits without a time limit by default', async () => {
    await holdfast('invoke greet "Ada" --id a')
    const result = spyOnResult()
    expect((await cli.run(['workflow', 'result', 'greet/a'])).json).toEqual(['Hello, Ada'])
    expect(result.mock.calls).toEqual([[{ timeout: Number.POSITIVE_INFINITY }]])
  })

  it('cancel ends a run together with the child run that describe shows', async () => {
    await holdfast('invoke parent --id p --async')
    const [, child] = /open +'(.*)'/.exec((await holdfast('workflow describe parent/p')).out)!
    expect((await holdfast('workflow cancel parent/p')).exit).toBe(0)
    expect((await holdfast('workflow result parent/p')).err).toContain('CANCELLED')
    expect((await holdfast(`workflow describe ${child}`)).out).toMatch(/is cancelled.*parent: parent\/p/s)
  })

  it('cancel-all says how many runs it cancelled', async () => {
    await app.start(waits)
    expect((await holdfast('workflow cancel-all waits --status running')).out).toBe('1 cancelled\n')
  })
})
