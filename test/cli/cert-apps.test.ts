import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { appMismatch } from '../../src/common/security/certificates.js'
import { CliHarness } from './harness.js'

const APPS = ['shop', 'blog', 'My_app.2']

let folder: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-certs-'))
})
afterEach(() => rmSync(folder, { recursive: true }))

function cert(line: string) {
  const [command, ...flags] = line.split(' ')
  return new CliHarness().run(['cert', command!, folder, ...flags])
}

function appsOf(subfolder: string): string[] {
  const certificate = new X509Certificate(readFileSync(join(folder, subfolder, 'tls.crt')))
  return APPS.filter((app) => appMismatch(certificate, app) === null)
}

describe('a host certificate', () => {
  const FOR_SHOP = 'create --apps shop --host web=10.0.0.1'

  it.each([
    ['is valid for all apps without --apps', ['create --host web=10.0.0.1'], APPS],
    ['is valid only for the app of --apps', [FOR_SHOP], ['shop']],
    ['can have several apps', ['create --apps blog,My_app.2 --host web=10.0.0.1'], ['blog', 'My_app.2']],
    ['keeps its app when it is renewed', [FOR_SHOP, 'renew'], ['shop']],
    ['keeps its app when it gets other addresses', [FOR_SHOP, 'create --host web=10.0.0.2'], ['shop']],
    ['loses its app when it gets another', [FOR_SHOP, 'create --apps blog --host web=10.0.0.1'], ['blog']],
  ])('%s', async (_, lines, apps) => {
    for (const line of lines) expect(await cert(line)).toMatchObject({ exit: 0 })
    expect(appsOf('host-web')).toEqual(apps)
  })
})

it('the table shows the apps of each host certificate, and --apps leaves nodes alone', async () => {
  await cert('create --host any=10.0.0.1')
  const { out } = await cert('create --apps shop,blog --host web=10.0.0.2 --node db=10.0.0.3')
  expect(out).toMatch(/host-any +10\.0\.0\.1 +\(all\) /)
  expect(out).toMatch(/host-web +10\.0\.0\.2 +shop,blog /)
  expect(appsOf('node-db')).toEqual(APPS)
})

it.each([
  ['create --apps shop --user ann', '--apps shop applies only to --host'],
  ['create --apps shop --host shop=10.0.0.1 --apps blog --host blog=10.0.0.1', 'Run one command for each app'],
  ['create --apps shop/cart --host web=10.0.0.1', 'the name of the app'],
])('cert %s is refused', async (line, problem) => {
  expect(await cert(line)).toMatchObject({ exit: 2, err: expect.stringContaining(problem) })
})
