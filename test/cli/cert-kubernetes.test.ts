import { X509Certificate } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { CliHarness } from './harness.js'

interface Secret {
  readonly metadata: { readonly name: string; readonly namespace: string }
  readonly type: string
  readonly data: Readonly<Record<string, string>>
}

let folder: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-secrets-'))
})
afterEach(() => rmSync(folder, { recursive: true }))

const cert = (command: string, flags = '', certs = 'certs') =>
  new CliHarness().run(['cert', command, join(folder, certs), ...flags.split(' ').filter(Boolean)])

async function secretsFor(flags = '--namespace prod --apps shop', certs?: string): Promise<Record<string, Secret>> {
  const { exit, err, out } = await cert('kubernetes', flags, certs)
  expect(exit, err).toBe(0)
  return Object.fromEntries(JSON.parse(out).items.map((secret: Secret) => [secret.metadata.name, secret]))
}

const decode = (secret: Secret | undefined, file: string) => Buffer.from(secret!.data[file]!, 'base64').toString()
const changed = (before: Record<string, Secret>, after: Record<string, Secret>) =>
  Object.keys(after).filter((name) => JSON.stringify(before[name]?.data) !== JSON.stringify(after[name]!.data))

describe('holdfast cert kubernetes', () => {
  it('prints the same Secrets when it is repeated', async () => {
    expect(await secretsFor()).toEqual(await secretsFor())
  })

  it('changes no Secret for a further app', async () => {
    const before = await secretsFor()
    expect(changed(before, await secretsFor('--namespace prod --apps shop,game'))).toEqual(['holdfast-app-game'])
  })

  it('keeps the CA, the keys and the types after a renewal', async () => {
    const before = await secretsFor()
    await cert('renew')
    const after = await secretsFor()
    const kept = Object.keys(after).filter((name) => !changed(before, after).includes(name))
    expect(kept).toEqual(['holdfast-ca', 'holdfast-secrets-key', 'holdfast-backup-key'])
    expect(Object.values(after).map(({ type }) => type)).toEqual(Object.values(before).map(({ type }) => type))
  })

  it('gives every Secret another type than another folder would, so that Kubernetes refuses to replace it', async () => {
    const [own, other] = [await secretsFor(), await secretsFor(undefined, 'other')]
    const replaceable = Object.keys(own).filter((name) => own[name]!.type === other[name]!.type)
    expect(replaceable).toEqual([])
  })

  it('uses a key that is in the folder already', async () => {
    mkdirSync(join(folder, 'certs'))
    writeFileSync(join(folder, 'certs/backup.key'), 'the earlier key')
    expect(decode((await secretsFor())['holdfast-backup-key'], 'backup.key')).toBe('the earlier key')
  })

  it('says once that it has created keys, which only their owner can read', async () => {
    expect((await cert('kubernetes', '--namespace prod')).err).toMatch(/created .*secrets\.key and .*backup\.key/)
    expect((await cert('kubernetes', '--namespace prod')).err).toBe('')
    expect(statSync(join(folder, 'certs/backup.key')).mode & 0o777).toBe(0o600)
  })

  it('adds the names that a certificate lacks, and keeps its others', async () => {
    await cert('create', '--apps shop --host app-shop=shop.example.com')
    const certificate = new X509Certificate(decode((await secretsFor())['holdfast-app-shop'], 'tls.crt'))
    const names = ['shop.example.com', 'holdfast-app-shop.prod.svc', '10-244-0-7.prod.pod.cluster.local']
    expect(names.filter((name) => certificate.checkHost(name) === undefined)).toEqual([])
  })

  it.each(['root', 'runner', 'admin'])('does not let an app named %s act as the user of that name', async (app) => {
    const secrets = await secretsFor(`--namespace prod --apps ${app}`)
    const { subject } = new X509Certificate(decode(secrets[`holdfast-app-${app}`], 'tls.crt')).toLegacyObject()
    expect(subject.CN).toBe(`app-${app}`)
  })

  it("restricts an app's certificate to that app, also after a renewal", async () => {
    await secretsFor()
    await cert('renew')
    const certificate = new X509Certificate(decode((await secretsFor())['holdfast-app-shop'], 'tls.crt'))
    expect(certificate.subjectAltName).toContain('URI:holdfast://app/shop')
  })

  it("prints neither the CA's key, nor any private key with the CA's certificate", async () => {
    const secrets = await secretsFor()
    expect(Object.keys(secrets['holdfast-ca']!.data)).toEqual(['ca.crt'])
    expect(Object.values(secrets).flatMap(({ data }) => Object.keys(data))).not.toContain('ca.key')
  })

  it.each([
    ['--namespace prod --apps My_Shop', 'My_Shop'],
    ['--namespace a.b', 'a.b'],
    ['--namespace prod --cluster-domain a..b', 'a..b'],
    ['--apps shop', '--namespace'],
  ])('refuses %s, and creates nothing', async (flags, named) => {
    expect(await cert('kubernetes', flags)).toMatchObject({ exit: 2, out: '', err: expect.stringContaining(named) })
    expect(readdirSync(folder)).toEqual([])
  })
})
