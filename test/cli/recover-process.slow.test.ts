import { existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { connect, initCluster, type RangeReport } from '../../src/client/index.js'
import { reservePorts } from '../../src/common/process/free-ports.js'
import { WAIT } from '../support/wait.js'
import { CliProcess, runHoldfast } from './cli-process.js'

it('a cluster that lost two of three nodes is recovered, fences them out, and returns to three replicas', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-recover-'))
  const { ports, release } = await reservePorts(10)
  const running: CliProcess[] = []
  onTestFinished(async () => {
    await Promise.all(running.map((each) => each.stop('SIGKILL')))
    await release()
    rmSync(folder, { recursive: true })
  })
  const client = (at: number) => `127.0.0.1:${ports[2 * at]}`
  const peer = (at: number) => `127.0.0.1:${ports[2 * at + 1]}`
  const start = (at: number) => {
    const places = [
      '--data-dir',
      join(folder, `${at}`),
      '--listen',
      client(at),
      '--peer-listen',
      peer(at),
      '--http',
      'off',
    ]
    running.push(new CliProcess(['start', ...places, '--join', [0, 1, 2].map(peer).join(',')]))
    return running.at(-1)!
  }
  const recover = (...argv: string[]) => runHoldfast('recovery', ...argv, '-e', client(0))
  const rejoin = (at: number) => runHoldfast('node', 'rejoin', '--data-dir', join(folder, `${at}`))

  await Promise.all([0, 1, 2].map((at) => start(at).until(/"msg":"listening"/)))
  await initCluster([client(0)], {})
  const db = await connect({ endpoints: [client(0)], timeout: 30_000 })
  onTestFinished(() => db.close())
  await running[2]!.until(/"msg":"serving"/)
  await running[2]!.stop('SIGKILL')
  await db.put('a', 'kept')
  await running[1]!.stop('SIGKILL')
  rmSync(join(folder, '2'), { recursive: true })

  await expect.poll(async () => (await recover('plan')).out).toContain('holdfast recovery apply --lost 2,3')
  const applied = await recover('apply', '--lost', '2,3')
  expect(applied).toMatchObject({ code: 0, out: expect.stringContaining('range 2 on node 1') })
  expect(await db.get('a')).toBe('kept')

  // The survivor has the only copy, and an operator mistakes it for a node that must rejoin.
  await running[0]!.stop('SIGKILL')
  expect(await rejoin(0)).toMatchObject({ code: 5, err: expect.stringContaining('node 1 may have the only copy') })

  // It is started without its WAL, and the operator follows the advice in its log.
  const inSurvivor = (name: string) => join(folder, '0', name)
  renameSync(inSurvivor('wal'), join(folder, 'wal'))
  const emptied = start(0)
  await emptied.until(/state\/ and node\.json from aside-1\//)
  await expect.poll(() => existsSync(inSurvivor('state'))).toBe(true)
  await emptied.stop('SIGKILL')
  const originals = { wal: '../wal', state: 'aside-1/state', 'node.json': 'aside-1/node.json' }
  for (const [name, original] of Object.entries(originals)) {
    rmSync(inSurvivor(name), { recursive: true, force: true })
    renameSync(inSurvivor(original), inSurvivor(name))
  }
  const survivor = start(0)
  expect(await db.get('a')).toBe('kept')

  // The second disk turns up again.
  const found = start(1)
  start(3)
  start(4)
  expect((await found.ended).code).toBe(5)
  expect(found.out).toContain('was declared lost')
  expect(await rejoin(1)).toMatchObject({ code: 0 })
  const hasThreeVoters = ({ members }: RangeReport) => members.filter(({ role }) => role === 'voter').length === 3
  await vi.waitFor(async () => {
    const { ranges } = await db.cluster.status()
    expect(ranges).not.toEqual([])
    expect(ranges.filter((range) => !hasThreeVoters(range))).toEqual([])
  }, WAIT)
  await survivor.stop('SIGKILL')
  expect(await db.get('a')).toBe('kept')
  expect((await runHoldfast('recovery', 'history', '-e', client(4))).out).toContain('lost: nodes 2, 3')
})
