import { expect, it, onTestFinished, vi } from 'vitest'
import { RunHandle } from '../../src/app/host/caller/run.js'
import { createApp, fn, workflow } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { startLocalCluster } from '../../src/testing/index.js'
import { CliHarness } from './harness.js'

const greet = fn('greet', { shards: 1 }, (_, name: string) => `Hello, ${name.trim()}`)
const waits = workflow('waits', { shards: 1 }, (w) => w.waitForSignal('go'))
const parent = workflow('parent', { shards: 1 }, (w) => w.child(waits, undefined))

it('invokes functions, shows child runs, and cancels runs', async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  const { endpoints } = cluster
  const db = await connect({ endpoints })
  const app = await createApp(db, {
    name: 'shop',
    functions: [greet],
    workflows: [waits, parent],
    watchdogTimeout: 0,
    logger: toLeveledLogger(silentLogger),
  })
  onTestFinished(async () => {
    await app.close()
    await db.close()
    await cluster.stop()
  })
  const cli = new CliHarness((options) => connect({ ...options, endpoints }))
  const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '2m'])

  const result = vi.spyOn(RunHandle.prototype, 'result')
  onTestFinished(() => result.mockRestore())
  expect((await holdfast('invoke greet "Ada" --id a')).json).toEqual(['Hello, Ada'])
  expect((await cli.run(['workflow', 'result', 'greet/a'])).json).toEqual(['Hello, Ada'])
  expect(result.mock.calls).toEqual([[{ timeout: 120_000 }], [{ timeout: Number.POSITIVE_INFINITY }]])
  expect(await holdfast('invoke greet 7')).toMatchObject({
    exit: 5,
    err: expect.stringMatching(/^rejected: FAILED: greet: TypeError: .*trim.*\n +at /),
  })
  expect((await holdfast('invoke parent --id p --async')).out).toBe('parent/p\n')
  const [, child] = /open +'(.*)'/.exec((await holdfast('workflow describe parent/p')).out)!
  expect((await holdfast('workflow cancel parent/p')).exit).toBe(0)
  expect((await holdfast('workflow result parent/p')).err).toContain('CANCELLED')
  expect((await holdfast(`workflow describe ${child}`)).out).toMatch(/is cancelled.*parent: parent\/p/s)
  await app.start(waits)
  expect((await holdfast('workflow cancel-all waits --status running')).out).toBe('1 cancelled\n')
})
