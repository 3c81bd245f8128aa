import { afterAll, beforeAll, expect, it } from 'vitest'
import { connect } from '../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { CliHarness } from './harness.js'

let cluster: LocalCluster
const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints, timeout: '2m' }))
const holdfast = (line: string, ...more: string[]) => cli.run([...line.split(' '), ...more])
const untilHeld = (key: string) =>
  expect.poll(async () => (await holdfast(`get ${key}`)).exit, { timeout: 60_000 }).toBe(0)

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
})
afterAll(() => cluster.stop())

it('lock passes on the fencing token and the exit code, and releases the lock', async () => {
  expect((await holdfast('lock a --ttl 5m -- /bin/sh -c', '[ "$HOLDFAST_LOCK_TOKEN" -gt 0 ] && exit 7')).exit).toBe(7)
  expect((await holdfast('get a')).exit).toBe(1)
})

it('lock does not run the command if the key is taken', async () => {
  await holdfast('put b taken')
  expect(await holdfast('lock b --wait 0 -- /bin/sh -c', 'exit 7')).toMatchObject({
    exit: 1,
    err: expect.stringContaining('another holder'),
  })
})

it('lock kills a command that ignores SIGTERM when the lock is lost', async () => {
  const running = holdfast('lock c --ttl 6s -- /bin/sh -c', 'trap "" TERM; /bin/sleep 600')
  await untilHeld('c')
  await holdfast('delete c')
  expect(await running).toMatchObject({ exit: 4, err: expect.stringContaining('the command was stopped') })
})

it('put and increment take a TTL, which export and import keep', async () => {
  await holdfast('put ttl/a x --ttl 1h')
  await holdfast('increment ttl/b --ttl 1h')
  const exported = (await holdfast('export')).out
  await holdfast('put ttl/a y')
  await cli.run(['import', '-'], exported)
  const inAnHour = { expiresAt: expect.closeTo(Date.now() + 3_600_000, -6) }
  expect((await holdfast('scan ttl/ --json')).json).toMatchObject([inAnHour, inAnHour])
  expect((await holdfast('put ttl/a x --ttl 0')).exit).toBe(2)
})
