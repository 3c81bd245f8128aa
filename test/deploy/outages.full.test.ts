// Causes outages in a cluster with TLS, and waits for a real Prometheus to fire the shipped alerts.
import { execFileSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { RunnerService } from '../../src/platform/runner/node/service.js'
import { generateBackupKey } from '../../src/server/backup/stores/key.js'
import { CliProcess } from '../cli/cli-process.js'
import { freeAddress } from '../server/support.js'
import { WAIT } from '../support/wait.js'
import { readDeployFile } from './manifests.js'
import { ProductionFixture } from './production.js'
import { hasPrometheus, startPrometheus } from './prometheus.js'

const SOURCE = `
import { connect } from 'holdfast'
import { defineApp, fn } from 'holdfast/app'
export const ping = fn('ping', { shards: 1 }, () => 'pong')
const db = await connect()
setInterval(() => db.get('shop/broken').then((isBroken) => isBroken && process.exit(1), () => {}), 200)
export default defineApp({ minHosts: 1 })`

// Each test continues where the one before it ended.
describe.skipIf(!hasPrometheus)('an alert fires (needs prometheus)', () => {
  const fixture = new ProductionFixture()
  let prometheus: Awaited<ReturnType<typeof startPrometheus>>
  let runner: RunnerService
  let backup: CliProcess
  let location: string

  beforeAll(async () => {
    await fixture.up(['shop'])
    runner = await fixture.startRunner()
    location = await fixture.folder()
    const backupAddress = await freeAddress()
    const [, line = ''] = /^ExecStart=\S+holdfast (.*)/m.exec(readDeployFile('systemd/holdfast-backup-follow.service'))!
    const key = join(await fixture.folder(), 'backup.key')
    await writeFile(key, generateBackupKey())
    const command = line
      .replace('/etc/holdfast/backup.key', key)
      .replace(/\$\{BACKUP_LOCATION\}/, location)
      .replace('0.0.0.0:7950', backupAddress)
    backup = new CliProcess([...command.split(' '), '--interval=1s'], { env: fixture.environmentOf('host-saver') })
    fixture.onCleanup(() => backup.stop('SIGKILL'))
    await backup.until(/full backup/)
    const targets = { 'app-runners': [new URL(runner.metricsUrl!).host], 'backup-follow': [backupAddress] }
    prometheus = await startPrometheus(fixture.certs(), targets)
    fixture.onCleanup(() => prometheus.close())
    const file = join(await fixture.folder(), 'app.ts')
    await writeFile(file, SOURCE)
    expect(await fixture.deploy(file, 'shop')).toMatchObject({ exit: 0 })
    const healthy = 'holdfast_runner_hosts > 0 or holdfast_backup_lag_seconds'
    await vi.waitFor(async () => expect(await prometheus.query(healthy, 'job')).toHaveLength(2), WAIT)
  })
  afterAll(() => fixture.clear())

  const firing = () => expect.poll(prometheus.firing, { interval: 250 })

  /** Reading a FIFO blocks forever, as on a network file system whose server is gone. */
  function blockBackupLocation(): void {
    const script = 'kill -STOP $0; for file in *.json.*.enc; do rm "$file"; mkfifo "$file"; done; kill -CONT $0'
    execFileSync('sh', ['-c', script, String(backup.pid)], { cwd: join(location, 'manifests') })
  }

  async function hangBackup(): Promise<void> {
    // A round that has already read its predecessor's manifest still writes a new one.
    await vi.waitFor(
      async () => {
        blockBackupLocation()
        expect(await prometheus.query('holdfast_backup_lag_seconds > 3', 'job')).toHaveLength(1)
      },
      { ...WAIT, interval: 700 },
    )
  }

  it('while an app is paused', async () => {
    expect(await fixture.cli('user-root', 'app pause shop')).toMatchObject({ exit: 0 })
    await firing().toContain('HoldfastAppPaused')
    expect(await fixture.cli('user-root', 'app resume shop --yes')).toMatchObject({ exit: 0 })
    await firing().not.toContain('HoldfastAppPaused')
  })

  it.each<[string, string[], () => Promise<unknown>]>([
    ['the backup hangs', ['HoldfastBackupLagging'], hangBackup],
    ['the backup is dead', ['HoldfastBackupFollowDown'], () => backup.stop('SIGKILL')],
    ['an app crashes in a loop', ['HoldfastAppCrashLooping'], () => fixture.root.put('shop/broken', true)],
    [
      'all runners are dead',
      ['HoldfastRunnerDown', 'HoldfastNoRunner', 'HoldfastAppWithoutRunner'],
      () => runner.close(0),
    ],
  ])('when %s', async (_, alerts, causeOutage) => {
    for (const alert of alerts) await firing().not.toContain(alert)
    await causeOutage()
    await firing().toEqual(expect.arrayContaining(alerts))
  })
})
