import { createHash } from 'node:crypto'
import {
  DeleteObjectCommand,
  GetObjectCommand,
  PutObjectCommand,
  paginateListObjectsV2,
  S3Client,
} from '@aws-sdk/client-s3'
import { invalidArgument } from '../../../common/base/arguments.js'
import { type ErrorCode, HoldfastError } from '../../../common/base/errors.js'
import { inParallel } from '../parallel.js'
import type { BackupStore } from '../store.js'

const ATTEMPTS = 8
const TIMEOUT_MS = 60_000
const DELETE_CONCURRENCY = 16

/**
 * Creates a `BackupStore` under `s3://bucket/prefix`. Credentials, region and endpoint come from the standard AWS
 * configuration.
 */
export function s3Store(location: string): BackupStore {
  const [, Bucket, path = ''] = /^s3:\/\/([\w.-]+)(?:\/(.*?)\/*)?$/.exec(location) ?? []
  if (Bucket === undefined) throw invalidArgument('the location', location, 's3://BUCKET or s3://BUCKET/PREFIX')
  const { AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3, AWS_REGION } = process.env
  const isAws = !AWS_ENDPOINT_URL && !AWS_ENDPOINT_URL_S3
  const client = new S3Client({
    // Most S3-compatible stores have neither regions nor per-bucket host names.
    ...(isAws ? { followRegionRedirects: true } : { forcePathStyle: true, region: AWS_REGION || 'us-east-1' }),
    // Not all S3-compatible stores support the newer checksum algorithms.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    maxAttempts: ATTEMPTS,
    requestHandler: { connectionTimeout: TIMEOUT_MS, socketTimeout: TIMEOUT_MS },
  })
  // The SDK is a peer of any version. An old one takes the handler's options for the handler itself.
  if (typeof client.config.requestHandler.handle !== 'function') {
    const message = 's3:// locations need a newer AWS SDK. Run `npm install @aws-sdk/client-s3@latest`'
    throw new HoldfastError('INVALID_ARGUMENT', message)
  }
  const objectKeyOf = (folder: string, name: string) => `${path === '' ? '' : `${path}/`}${folder}/${name}`
  let hasWritten = false
  const rethrow = (error: Error & { $metadata?: { httpStatusCode?: number } }): never => {
    const status = error.$metadata?.httpStatusCode ?? 0
    // Once a write has succeeded, treat every error as transient, so that a continuous backup survives the renewal of
    // expired credentials.
    const code = hasWritten ? 'UNAVAILABLE' : codeOf(error.name, status)
    throw new HoldfastError(code, `${location} can't be used: ${error.name}: ${error.message}`, { cause: error })
  }
  const list = async (folder: string, prefix: string) => {
    const names: string[] = []
    for await (const { Contents = [] } of paginateListObjectsV2(
      { client },
      { Bucket, Prefix: objectKeyOf(folder, prefix) },
    ))
      names.push(...Contents.map(({ Key }) => Key!.slice(objectKeyOf(folder, '').length)))
    return names
  }
  const read = async (Key: string, attempt: number): Promise<Uint8Array> => {
    const { Body } = await client.send(new GetObjectCommand({ Bucket, Key }))
    // The AWS SDK does not retry a request that fails while its body is streaming.
    return Body!
      .transformToByteArray()
      .catch((error) => (attempt < ATTEMPTS ? read(Key, attempt + 1) : Promise.reject(error)))
  }
  return {
    location,
    list: (folder, prefix) => list(folder, prefix).catch(rethrow),
    read: (folder, name) =>
      read(objectKeyOf(folder, name), 1).catch((error: Error) => (error.name === 'NoSuchKey' ? null : rethrow(error))),
    async write(folder, name, Body) {
      const ContentMD5 = createHash('md5').update(Body).digest('base64')
      await client
        .send(new PutObjectCommand({ Bucket, Key: objectKeyOf(folder, name), Body, ContentMD5 }))
        .catch(rethrow)
      hasWritten = true
    },
    remove: (folder, names) =>
      inParallel(names, DELETE_CONCURRENCY, async (name) => {
        await client.send(new DeleteObjectCommand({ Bucket, Key: objectKeyOf(folder, name) })).catch(rethrow)
      }),
    close: async () => client.destroy(),
  }
}

/** Tells a wrong bucket, region or credentials, which a retry would not fix, from a transient failure. */
function codeOf(errorName: string, httpStatus: number): ErrorCode {
  if (errorName === 'RequestTimeout') return 'UNAVAILABLE'
  if (errorName === 'CredentialsProviderError' || httpStatus === 401) return 'UNAUTHENTICATED'
  if (httpStatus === 403) return 'PERMISSION_DENIED'
  if (httpStatus === 404) return 'NOT_FOUND'
  return httpStatus === 301 || httpStatus === 400 ? 'FAILED_PRECONDITION' : 'UNAVAILABLE'
}
