import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { afterEach, expect, it, onTestFinished } from 'vitest'
import { connect } from '../../src/client/index.js'
import { root } from '../conventions/project.js'
import { ServerFixture } from '../server/support.js'
import { CliHarness } from './harness.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

it('drains and decommissions a node of a real cluster, and explains why a second node cannot leave', async () => {
  const db = await fixture.connect(await fixture.cluster(4))
  const endpoints = (await db.cluster.status()).nodes.map(({ address }) => address)
  const cli = new CliHarness((options) => connect({ ...options, endpoints }))
  const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '60000'])
  expect((await holdfast('placement configure --dead-after 2h')).out).toContain('dead after 7200 s')
  expect((await holdfast('placement configure --dead-after 1s')).exit).toBe(2)
  // On a slow machine a node may be suspect at first, so commands are retried.
  const outOf = (line: string) => expect.poll(async () => (await holdfast(line)).out, { timeout: 60_000 })
  await outOf('node finalize-upgrade').toBe('the upgrade is finalized\n')
  await outOf('node compact 2').toMatch(/^node 2 is compacted to \d+ KiB\n$/)
  expect((await holdfast('node compact 9')).exit).toBe(1)
  await outOf('node drain 3 --no-wait').toBe('node 3 is draining\n')
  await outOf('node list').toMatch(/^3 .* up, draining /m)
  const watch = spawn(process.execPath, [join(root, 'dist/holdfast/main.js'), 'status', '--watch'], {
    env: { ...process.env, HOLDFAST_ENDPOINTS: endpoints.join() },
  })
  onTestFinished(() => void watch.kill())
  let watched = ''
  watch.stdout.on('data', (text) => {
    watched += text
  })
  await expect.poll(() => watched, { timeout: 60_000 }).toContain('draining')
  expect((await holdfast('node decommission 3 --cancel')).err).toContain(
    'node 3 is draining: `holdfast node drain 3 --cancel`',
  )
  await holdfast('placement pause')
  await outOf('node decommission 3 --no-wait').toContain('node 3 is decommissioning')
  await outOf('placement plan').toMatch(/from node 3 to node 4/)
  await holdfast('placement resume')
  await outOf('node decommission 3').toContain('node 3 is decommissioned')
  await expect.poll(() => watched, { timeout: 60_000 }).toMatch(/from node 3 to node 4/)
  expect(await holdfast('node decommission 1')).toMatchObject({
    exit: 5,
    err: expect.stringContaining('cannot decommission node 1'),
  })
  expect((await holdfast('range explain 2')).out).toMatch(/node 4 \(host=127.0.0.1.*\) (has a voter|is the leader)/)
  expect(await holdfast('node drain 3 --cancel')).toMatchObject({
    exit: 5,
    err: expect.stringContaining('node 3 is decommissioned'),
  })
  expect((await holdfast('node decommission 3 --cancel --json')).json).toEqual([{ node: 3, membership: 'active' }])
  await holdfast('placement pause')
  await outOf('status').toMatch(/holdfast placement status`: .*paused/)
  expect((await holdfast('placement configure --replicas 2')).err).toContain(
    'a range is unavailable if one of its nodes is down',
  )
  expect((await holdfast('placement configure --replicas 1')).err).toContain('losing one disk loses its data')
})
