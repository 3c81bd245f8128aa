// What backups do with the replies of S3-compatible stores, and of the proxies in front of them.
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { connect } from '../../../src/client/index.js'
import type { BackupStore } from '../../../src/server/backup/store.js'
import { openStore } from '../../../src/server/backup/stores/open.js'
import { type LocalCluster, startLocalCluster } from '../../../src/server/local-cluster.js'
import { CliHarness } from '../../cli/harness.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { type S3Reply, s3Error, startFakeS3 } from './fake-s3.js'

const HTML = '<html><head><title>Sign in</title></head><body><p>Sign in</p></body></html>'
const TRUNCATED = '<IsTruncated>true</IsTruncated>'
const COMPLETE = '<IsTruncated>false</IsTruncated>'

const s3 = await startFakeS3()
const folder = new ProjectFolder()
let cluster: LocalCluster
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
})
afterEach(() => {
  s3.intercept = () => undefined
})
afterAll(async () => {
  await cluster.stop()
  s3.close()
  folder.remove()
})

function backup(line: string) {
  const endpoint = line.startsWith('create') ? ['-e', cluster.endpoints[0]!] : []
  return new CliHarness(connect).run(['backup', ...line.split(' '), '--backup-key', 'none', ...endpoint])
}

async function openForTest(): Promise<BackupStore> {
  const store = await openStore('s3://backups/store')
  onTestFinished(() => store.close())
  return store
}

const manifestsOf = (name: string) => [...s3.objects.keys()].filter((key) => key.startsWith(`${name}/manifests/`))
const contents = (key: string) => `<Contents><Key>${key}</Key></Contents>`
const listing = (...parts: string[]) => `<ListBucketResult>${parts.join('')}</ListBucketResult>`

describe('a listing is complete only if the store says so', () => {
  let oldest: string
  beforeAll(async () => {
    for (const value of ['old', 'new']) {
      await cluster.db.put('a', value)
      expect(await backup('create s3://backups/listed --full')).toMatchObject({ exit: 0 })
    }
    oldest = contents(manifestsOf('listed')[0]!)
  })

  const incomplete: Record<string, () => string> = {
    'is truncated without a token': () => listing(TRUNCATED, oldest),
    'is truncated with an empty token': () => listing(TRUNCATED, oldest, '<NextContinuationToken/>'),
    'has the marker of the older API': () => listing(TRUNCATED, oldest, '<NextMarker>a</NextMarker>'),
    'repeats its token': () => listing(TRUNCATED, oldest, '<NextContinuationToken>a</NextContinuationToken>'),
    'does not say whether it is truncated': () => listing(oldest),
    'has fewer keys than it says': () => listing('<KeyCount>2</KeyCount>', COMPLETE, oldest),
    'breaks off': () => `<ListBucketResult>${COMPLETE}${oldest}`,
    'is empty': () => '',
    'is a page of HTML': () => HTML,
  }
  const commands = ['verify', 'list', 'restore', 'prune', 'create'] as const

  it.each(Object.entries(incomplete))('every command fails, and changes nothing, if it %s', async (title, body) => {
    const before = [...s3.objects.keys()]
    s3.intercept = ({ url }) => (/prefix=listed%2Fmanifests/.test(url!) ? { status: 200, body: body() } : undefined)
    const dataDir = join(folder.path, title.replaceAll(' ', '-'))
    const flags = { verify: '', list: '', restore: ` --data-dir ${dataDir}`, prune: ' --retention 1s', create: '' }
    for (const command of commands) {
      const result = await backup(`${command} s3://backups/listed${flags[command]}`)
      expect(result, command).toMatchObject({ exit: 3, err: expect.stringContaining("listed can't be used") })
    }
    expect([...s3.objects.keys()]).toEqual(before)
  })

  it('a page without keys does not end it, and a complete page needs no count', async () => {
    const pages = [
      listing(TRUNCATED, '<NextContinuationToken>a</NextContinuationToken>'),
      listing(COMPLETE, contents('store/chunks/a')),
    ]
    s3.intercept = () => ({ status: 200, body: pages.shift()! })
    expect(await (await openForTest()).list('chunks', '')).toEqual(['a'])
  })
})

describe('backup create --follow', () => {
  /** Resolves once the command has written a backup, to the promise of its result. */
  async function startFollowing(name: string) {
    const ended = backup(`create s3://backups/${name} --interval 1s`)
    await expect.poll(() => manifestsOf(name)).not.toEqual([])
    return { ended }
  }

  it.each([
    [403, 'InvalidAccessKeyId'],
    [403, 'SignatureDoesNotMatch'],
    [400, 'ExpiredToken'],
    [401, 'Unauthorized'],
  ])('exits, so that it is restarted with new credentials, after %i %s', async (status, code) => {
    const { ended } = await startFollowing(code)
    s3.intercept = () => s3Error(status, code)
    const { exit, err } = await ended
    expect(exit).not.toBe(0)
    expect(err).toContain(`can't be used: ${code}`)
  })

  it('keeps trying after failures that can pass by themselves', async () => {
    const { ended } = await startFollowing('outage')
    const replies: S3Reply[] = [s3Error(400, 'BadDigest'), s3Error(400, 'IncompleteBody'), { status: 200, body: HTML }]
    s3.intercept = () => replies.shift()
    await expect.poll(() => replies).toEqual([])
    const written = manifestsOf('outage').length
    await cluster.db.put('a', 'later')
    await expect.poll(() => manifestsOf('outage').length).toBeGreaterThan(written)
    s3.intercept = () => s3Error(403, 'AccessDenied')
    expect((await ended).err).toContain('trying again')
  })
})

describe('a delete that gets 404', () => {
  it.each([
    ['NoSuchKey', s3Error(404, 'NoSuchKey')],
    ['no body', { status: 404, body: '' }],
  ])('succeeds with %s, because an earlier attempt or another prune has deleted the file', async (_, reply) => {
    s3.intercept = () => reply
    await expect((await openForTest()).remove('chunks', ['a'])).resolves.toBeUndefined()
  })

  it('fails if the bucket is missing', async () => {
    s3.intercept = () => s3Error(404, 'NoSuchBucket')
    await expect((await openForTest()).remove('chunks', ['a'])).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })
})

describe('with an endpoint of its own, a request is signed for the region', () => {
  const credentials = 'aws_access_key_id = id\naws_secret_access_key = secret'
  const AWS_CONFIG_FILE = folder.write(
    'config',
    `[default]\nregion = garage\n[profile other]\nregion = fr-par\n${credentials}\n[profile bare]\n${credentials}\n`,
  )
  const withoutKeys = { AWS_CONFIG_FILE, AWS_ACCESS_KEY_ID: undefined, AWS_SECRET_ACCESS_KEY: undefined }

  it.each([
    ['of the default profile', { AWS_CONFIG_FILE }, 'garage'],
    ['of AWS_PROFILE', { ...withoutKeys, AWS_PROFILE: 'other' }, 'fr-par'],
    ['of AWS_REGION, before that of the profile', { AWS_CONFIG_FILE, AWS_REGION: 'auto' }, 'auto'],
    ['us-east-1, if the profile has none', { ...withoutKeys, AWS_PROFILE: 'bare' }, 'us-east-1'],
    ['us-east-1, if nothing is configured', {}, 'us-east-1'],
  ])('%s', async (_, env, region) => {
    for (const [name, value] of Object.entries(env)) {
      const before = process.env[name]
      vi.stubEnv(name, value)
      onTestFinished(() => void vi.stubEnv(name, before))
    }
    const signatures: unknown[] = []
    s3.intercept = ({ headers }) => void signatures.push(headers.authorization)
    await (await openForTest()).list('chunks', '')
    expect(signatures[0]).toContain(`/${region}/s3/aws4_request`)
  })
})
