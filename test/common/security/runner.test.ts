import { cpSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, expect, it } from 'vitest'
import { issueCertificates } from '../../../cli/admin/cert-folder.js'
import { startRunnerService } from '../../../src/app/runner/node/service.js'
import { eventually } from '../../support/eventually.js'
import { TlsFixture } from './fixture.js'

const SOURCE = `
import { defineApp, fn } from 'holdfast/app'
export const who = fn('who', async ({ db }) => (await db.auth.whoAmI()).user)
export default defineApp({ idleTimeout: '2s', fallback: (_, response) => response.end('page') })`

const fixture = new TlsFixture()
afterEach(() => fixture.clear())

it('with TLS, runner, deployer, app and caller each work with only their own permission', async () => {
  const users = { runner: ['runner:app'], ci: ['deploy:app'], ann: ['call:app/*', 'view:app/*'], scraper: ['monitor'] }
  await fixture.start(1, users)
  await issueCertificates(fixture.certs(), {
    subjects: [{ kind: 'host', name: 'runner', hosts: ['127.0.0.1'] }],
    days: 1,
  })
  const appCerts = await fixture.folder()
  const db = await fixture.as('host-runner')
  const options = {
    apps: ['app'],
    appCerts,
    listen: '127.0.0.1',
    http: new Map([['app', 0]]),
    metrics: { host: '127.0.0.1', port: 0 },
    insecure: false,
    memoryMb: 1_024,
    spares: 0,
    logger: fixture.hostLines,
  }
  await expect(startRunnerService(db, { ...options, apps: null })).rejects.toThrow('lacks the permission "runner:*"')
  await expect(startRunnerService(db, { ...options, appCerts: undefined })).rejects.toThrow('--app-certs')
  const runner = await startRunnerService(db, options)
  fixture.onCleanup(() => runner.close(0))

  const file = join(appCerts, 'app.ts')
  await writeFile(file, SOURCE)
  const deployAs = (certName: string) => fixture.cli(certName, `deploy ${file} --app app`)
  expect((await deployAs('host-app')).err).toContain('lacks the permission "deploy:app"')
  expect((await deployAs('user-ci')).err).toContain('the runner has no certificate for app')
  cpSync(fixture.certs('host-app'), join(appCerts, 'app'), { recursive: true })
  expect(await deployAs('user-ci')).toMatchObject({ exit: 0, err: '' })
  expect((await fixture.cli('user-ci', 'release list app')).out).toMatch(/ active .* ci /)

  await eventually(() =>
    fixture.cli('user-ci', 'logs app').then(({ out }) => out.includes('the host stopped') || sleep(500, false)),
  )
  expect(await fixture.cli('user-ann', 'invoke who --app app')).toMatchObject({ json: ['app'] })
  expect(await fixture.https('client', runner.urls.get('app')!)).toMatchObject({ body: 'page' })
  expect((await fixture.cli('user-ann', 'logs app')).err).toContain('lacks the permission "inspect:app/*"')
  expect(await fixture.https('user-ann', runner.metricsUrl!)).toMatchObject({ status: 403 })
  // On a slow machine, the app can fall asleep between a call and the scrape.
  const body = await eventually(async () => {
    await fixture.cli('user-ann', 'invoke who --app app')
    const response = await fixture.https('user-scraper', runner.metricsUrl!)
    return response.body.includes('holdfast_host_') && response.body
  })
  expect(body).toContain('holdfast_runner_hosts{app="app"}')
  expect(body).toContain('holdfast_host_task_attempts_total{task="who@1"')

  const audit = fixture.logged('audit')
  expect(audit).toContainEqual(expect.objectContaining({ user: 'ci', action: 'deploy', app: 'app', outcome: 'OK' }))
  expect(audit).toContainEqual(expect.objectContaining({ user: 'ann', app: 'app', type: 'who' }))
  expect(JSON.stringify(fixture.logged('access denied'))).not.toMatch(/the user (runner|ci|app) /)
})
