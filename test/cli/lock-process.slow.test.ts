import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { connect } from '../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { CliProcess } from './cli-process.js'
import { CliHarness } from './harness.js'

let cluster: LocalCluster
const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints, timeout: '2m' }))
const holdfast = (line: string, ...more: string[]) => cli.run([...line.split(' '), ...more])
const untilHeld = (key: string) =>
  expect.poll(async () => (await holdfast(`get ${key}`)).exit, { timeout: 60_000 }).toBe(0)

/** Starts a real `holdfast lock`, and waits until its shell script runs. */
async function lockProcess(key: string, script: string): Promise<CliProcess> {
  const options = ['--ttl', '5m', '--timeout', '2m', '--endpoints', cluster.endpoints.join()]
  const started = new CliProcess(['lock', key, ...options, '--', 'sh', '-c', `echo running; ${script}`])
  onTestFinished(() => void started.child.kill('SIGKILL'))
  await started.until(/running/)
  return started
}

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
})
afterAll(() => cluster.stop())

it('lock passes on the fencing token and the exit code, and releases the lock', async () => {
  expect((await holdfast('lock a --ttl 5m -- /bin/sh -c', '[ "$HOLDFAST_LOCK_TOKEN" -gt 0 ] && exit 7')).exit).toBe(7)
  expect((await holdfast('get a')).exit).toBe(1)
})

it('lock does not run the command if the key is taken', async () => {
  const holder = await lockProcess('b', 'exec sleep 600')
  expect(await holdfast('lock b --wait 0 -- /bin/sh -c', 'exit 7', '--json')).toMatchObject({
    exit: 1,
    err: expect.stringMatching(/^error: .* another holder/),
  })
  expect(await holder.stop('SIGTERM')).toBe(143)
  expect((await holdfast('get b')).exit).toBe(1)
})

it('lock kills a command that ignores SIGTERM when the lock is lost', async () => {
  const running = holdfast('lock c --ttl 6s -- /bin/sh -c', 'trap "" TERM; /bin/sleep 600')
  await untilHeld('c')
  await holdfast('delete c')
  expect(await running).toMatchObject({ exit: 4, err: expect.stringContaining('the command was stopped') })
})

it('lock forwards signals, is not suspended by Ctrl-Z, and takes the command with it when it is killed', async () => {
  const traps = 'for s in INT QUIT USR1 USR2; do trap "echo got $s" $s; done; echo ready'
  const holder = await lockProcess('d', `${traps}; while :; do sleep 1 & wait; done`)
  await holder.until(/ready/)
  holder.child.kill('SIGTSTP')
  await expect.poll(() => holder.err, { timeout: 20_000 }).toContain('cannot be suspended')
  for (const name of ['INT', 'QUIT', 'USR1', 'USR2'] as const) {
    holder.child.kill(`SIG${name}`)
    await holder.until(new RegExp(`got ${name}`))
  }
  // This waits for the end of the output, which the command shares.
  expect(await holder.stop('SIGKILL')).toBeNull()
})

it('lock gives the command no hidden child to wait for', async () => {
  const holder = await lockProcess('e', `exec perl -MPOSIX -e 'exit(waitpid(-1, WNOHANG) == -1 ? 0 : 9)'`)
  expect((await holder.ended).code).toBe(0)
})

it('lock exits like a shell if the command does not exist', async () => {
  expect((await holdfast('lock f --ttl 5m -- /no/such/command')).exit).toBe(127)
  expect((await holdfast('get f')).exit).toBe(1)
})

it('put and increment take a TTL, which export and import keep', async () => {
  await holdfast('put ttl/a x --ttl 1h')
  await holdfast('increment ttl/b --ttl 1h')
  const exported = (await holdfast('export')).out
  await holdfast('put ttl/a y')
  await cli.run(['import', '-'], exported)
  const inAnHour = { expiresAt: expect.closeTo(Date.now() + 3_600_000, -6) }
  expect((await holdfast('scan --prefix ttl/ --json')).json).toMatchObject([inAnHour, inAnHour])
  expect((await holdfast('put ttl/a x --ttl 0')).exit).toBe(2)
})

it('expire sets and removes a TTL, and count counts keys', async () => {
  await holdfast('put login/a x')
  expect(await holdfast('expire login/a 1h')).toMatchObject({ exit: 0, out: 'updated\n' })
  expect((await holdfast('scan --prefix login/ --json')).json).toMatchObject([{ expiresAt: expect.any(Number) }])
  await holdfast('expire login/a --never')
  expect((await holdfast('scan --prefix login/ --json')).out).not.toContain('expiresAt')
  expect([(await holdfast('expire login/b 1h')).exit, (await holdfast('expire login/a')).exit]).toEqual([1, 2])
  expect(await holdfast('count --prefix login/')).toMatchObject({ exit: 0, out: '1\n' })
})

it('a TTL can be a century, but not a timestamp', async () => {
  const exitsWith = async (ttl: string) => {
    const lines = [`put century x --ttl ${ttl}`, `expire century ${ttl}`, `increment centuries --ttl ${ttl}`]
    const exits: number[] = []
    for (const line of lines) exits.push((await holdfast(line)).exit)
    return exits
  }
  expect(await exitsWith('36500d')).toEqual([0, 0, 0])
  expect(await exitsWith(String(Date.now()))).toEqual([2, 2, 2])
})
