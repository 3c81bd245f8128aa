import { createHash } from 'node:crypto'
import {
  DeleteObjectCommand,
  GetObjectCommand,
  PutObjectCommand,
  paginateListObjectsV2,
  S3Client,
} from '@aws-sdk/client-s3'
import { invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { inParallel } from '../parallel.js'
import type { BackupStore } from '../store.js'

const ATTEMPTS = 8
const SILENCE_MS = 60_000
const DELETES_AT_ONCE = 16
const WRONG_SETUP = [301, 400, 401, 403, 404]

/** Backups under `s3://bucket/prefix`. Credentials, region and endpoint are found as by all tools of AWS. */
export function s3Store(location: string): BackupStore {
  const [, Bucket, path = ''] = /^s3:\/\/([\w.-]+)(?:\/(.*?)\/*)?$/.exec(location) ?? []
  if (Bucket === undefined) throw invalidArgument('the location', location, 's3://BUCKET or s3://BUCKET/PREFIX')
  const { AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3, AWS_REGION } = process.env
  const isOfAws = !AWS_ENDPOINT_URL && !AWS_ENDPOINT_URL_S3
  const client = new S3Client({
    // Other stores mostly have neither regions nor a host name for each bucket.
    ...(isOfAws ? { followRegionRedirects: true } : { forcePathStyle: true, region: AWS_REGION || 'us-east-1' }),
    // Nor do all know the newer checksums.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    maxAttempts: ATTEMPTS,
    requestHandler: { connectionTimeout: SILENCE_MS, socketTimeout: SILENCE_MS },
  })
  const keyOf = (folder: string, name: string) => `${path === '' ? '' : `${path}/`}${folder}/${name}`
  let hasWritten = false
  const explain = (error: Error & { $metadata?: { httpStatusCode?: number } }): never => {
    const status = error.$metadata?.httpStatusCode ?? 0
    const isSetup = error.name !== 'RequestTimeout' && WRONG_SETUP.includes(status)
    // Credentials that have worked expire and are renewed: a follower must outlast that.
    const code = !hasWritten && (isSetup || error.name === 'CredentialsProviderError') ? 'PERMISSION_DENIED' : 'UNAVAILABLE'
    throw new HoldfastError(code, `${location} can't be used: ${error.name}: ${error.message}`, { cause: error })
  }
  const list = async (folder: string, prefix: string) => {
    const names: string[] = []
    for await (const { Contents = [] } of paginateListObjectsV2({ client }, { Bucket, Prefix: keyOf(folder, prefix) }))
      names.push(...Contents.map(({ Key }) => Key!.slice(keyOf(folder, '').length)))
    return names
  }
  const read = async (Key: string, attempt: number): Promise<Uint8Array> => {
    const { Body } = await client.send(new GetObjectCommand({ Bucket, Key }))
    // The SDK repeats a request only until the body begins.
    return Body!
      .transformToByteArray()
      .catch((error) => (attempt < ATTEMPTS ? read(Key, attempt + 1) : Promise.reject(error)))
  }
  return {
    location,
    list: (folder, prefix) => list(folder, prefix).catch(explain),
    read: (folder, name) =>
      read(keyOf(folder, name), 1).catch((error: Error) => (error.name === 'NoSuchKey' ? null : explain(error))),
    async write(folder, name, Body) {
      const ContentMD5 = createHash('md5').update(Body).digest('base64')
      await client.send(new PutObjectCommand({ Bucket, Key: keyOf(folder, name), Body, ContentMD5 })).catch(explain)
      hasWritten = true
    },
    remove: (folder, names) =>
      inParallel(names, DELETES_AT_ONCE, async (name) => {
        await client.send(new DeleteObjectCommand({ Bucket, Key: keyOf(folder, name) })).catch(explain)
      }),
    close: async () => client.destroy(),
  }
}
