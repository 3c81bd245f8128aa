import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect } from '../../src/client/index.js'
import { ServerFixture } from '../server/support.js'
import { CliProcess } from './cli-process.js'
import { CliHarness } from './harness.js'

const fixture = new ServerFixture()
let endpoints: string[]
beforeAll(async () => {
  const db = await fixture.connect(await fixture.cluster(4))
  endpoints = (await db.cluster.status()).nodes.map(({ address }) => address)
})
afterAll(() => fixture.clear())

const cli = new CliHarness((options) => connect({ ...options, endpoints }))
const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '60000'])

/** Repeats a command until its output matches, because on a slow machine a node may be suspect at first. */
const outOf = (line: string) => expect.poll(async () => (await holdfast(line)).out)

describe('in a cluster of four nodes', () => {
  it('placement configure shows the new setting', async () => {
    expect((await holdfast('placement configure --dead-after 2h')).out).toContain('dead after 7200 s')
  })

  it('placement configure rejects a value out of range', async () => {
    expect((await holdfast('placement configure --dead-after 1s')).exit).toBe(2)
  })

  it('node compact exits with 1 for an unknown node', async () => {
    expect((await holdfast('node compact 9')).exit).toBe(1)
  })

  it('node finalize-upgrade succeeds if all nodes run the same release', async () => {
    await outOf('node finalize-upgrade').toBe('the upgrade is finalized\n')
  })

  it('node compact prints the size afterwards', async () => {
    await outOf('node compact 2').toMatch(/^node 2 is compacted to \d+ KiB\n$/)
  })
})

// Each test continues where the one before it ended.
describe('a node that leaves', () => {
  let watch: CliProcess
  beforeAll(() => {
    watch = new CliProcess(['placement', 'status', '--watch'], {
      env: { ...process.env, HOLDFAST_ENDPOINTS: endpoints.join() },
    })
  })
  afterAll(() => watch.stop('SIGKILL'))

  it('is shown as draining after node drain', async () => {
    await outOf('node drain 3 --no-wait').toBe('node 3 is draining\n')
    await outOf('node list').toMatch(/^3 .* up, draining /m)
    await expect.poll(() => watch.out).toContain('draining')
  })

  it('names the right command to cancel its drain', async () => {
    const { err } = await holdfast('node decommission 3 --cancel')
    expect(err).toContain('node 3 is draining: `holdfast node drain 3 --cancel`')
  })

  it('has its moves planned while placement is paused', async () => {
    await holdfast('placement pause')
    await outOf('node decommission 3 --no-wait').toContain('node 3 is decommissioning')
    await outOf('placement status --plan').toMatch(/from node 3 to node 4/)
  })

  it('is decommissioned once placement resumes, and status --watch shows the moves', async () => {
    await holdfast('placement resume')
    await outOf('node decommission 3').toContain('node 3 is decommissioned')
    await expect.poll(() => watch.out).toMatch(/from node 3 to node 4/)
  })

  it('cannot be followed by a node whose replicas would have no place to go', async () => {
    expect(await holdfast('node decommission 1')).toMatchObject({
      exit: 5,
      err: expect.stringContaining('cannot decommission node 1'),
    })
  })

  it('is replaced by the spare node in range explain', async () => {
    expect((await holdfast('range explain 2')).out).toMatch(/node 4 \(host=127.0.0.1.*\) (has a voter|is the leader)/)
  })

  it('does not return when its drain is cancelled', async () => {
    expect(await holdfast('node drain 3 --cancel')).toMatchObject({
      exit: 5,
      err: expect.stringContaining('node 3 is decommissioned'),
    })
  })

  it('returns when its decommissioning is cancelled', async () => {
    expect((await holdfast('node decommission 3 --cancel --json')).json).toEqual([{ node: 3, membership: 'active' }])
  })
})

describe('while placement is paused', () => {
  beforeAll(async () => {
    await holdfast('placement pause')
  })

  it('status says so', async () => {
    await outOf('status').toMatch(/holdfast placement status`: .*paused/)
  })

  it.each([
    [2, 'a range is unavailable if one of its nodes is down'],
    [1, 'losing one disk loses its data'],
  ])('placement configure --replicas %i warns that %s', async (replicas, warning) => {
    expect((await holdfast(`placement configure --replicas ${replicas}`)).err).toContain(warning)
  })
})
