import { X509Certificate } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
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
  const FOR_ALL = 'create --apps * --host web=10.0.0.1'

  it.each([
    ["is valid for all apps with --apps '*'", [FOR_ALL], APPS],
    ['stays valid for all apps when it is renewed', [FOR_ALL, 'renew'], APPS],
    ['stays valid for all apps when it gets other addresses', [FOR_ALL, 'create --host web=10.0.0.2'], APPS],
    ['can be widened to all apps', [FOR_SHOP, FOR_ALL], APPS],
    ['can be narrowed to one app', [FOR_ALL, FOR_SHOP], ['shop']],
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
  await cert('create --apps * --host any=10.0.0.1')
  const { out } = await cert('create --apps shop,blog --host web=10.0.0.2 --node db=10.0.0.3')
  expect(out).toMatch(/host-any +10\.0\.0\.1 +\(all\) /)
  expect(out).toMatch(/host-web +10\.0\.0\.2 +shop,blog /)
  expect(appsOf('node-db')).toEqual(APPS)
})

it.each([
  ['create --host web=10.0.0.1', "the new host certificate web needs --apps: name its apps, or pass --apps '*'"],
  ['create --node web=10.0.0.1 --user ann --host web=10.0.0.1', 'web needs --apps'],
  ['create --apps shop,* --host web=10.0.0.1', "Expected either names or '*'"],
  ['create --apps * --user ann', '--apps * applies only to --host'],
  ['create --apps shop --user ann', '--apps shop applies only to --host'],
  ['create --apps shop --host shop=10.0.0.1 --apps blog --host blog=10.0.0.1', 'Run one command for each app'],
  ['create --apps shop/cart --host web=10.0.0.1', 'the name of the app'],
])('cert %s is refused, and issues nothing', async (line, problem) => {
  expect(await cert(line)).toMatchObject({ exit: 2, err: expect.stringContaining(problem) })
  expect(readdirSync(folder)).toEqual([])
})

it('a new host needs --apps also beside an existing host, or a node of its name', async () => {
  await cert('create --apps shop --host web=10.0.0.1 --node api=10.0.0.1')
  expect(await cert('create --host web=10.0.0.2 --host api=10.0.0.2')).toMatchObject({
    exit: 2,
    err: expect.stringContaining('api needs --apps'),
  })
})
