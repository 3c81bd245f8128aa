import { createHash } from 'node:crypto'
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3'
import { invalidArgument } from '../../../common/base/arguments.js'
import { type ErrorCode, HoldfastError } from '../../../common/base/errors.js'
import { inParallel } from '../parallel.js'
import type { BackupStore } from '../store.js'

const ATTEMPTS = 8
const TIMEOUT_MS = 60_000
const DELETE_CONCURRENCY = 16
/** These have the status 400, but mean that the network has damaged or stalled a correct request. */
const TRANSFER_ERRORS: ReadonlySet<string> = new Set(['RequestTimeout', 'BadDigest', 'IncompleteBody'])
/** AWS deletes a missing key successfully, but other stores answer 404. The SDK names a bare 404 `NotFound`. */
const ALREADY_DELETED_ERRORS: ReadonlySet<string> = new Set(['NoSuchKey', 'NotFound'])

/**
 * Creates a `BackupStore` under `s3://bucket/prefix`. Credentials, region and endpoint come from the standard AWS
 * configuration.
 */
export async function s3Store(location: string): Promise<BackupStore> {
  const [, Bucket, path = ''] = /^s3:\/\/([\w.-]+)(?:\/(.*?)\/*)?$/.exec(location) ?? []
  if (Bucket === undefined) throw invalidArgument('the location', location, 's3://BUCKET or s3://BUCKET/PREFIX')
  const { AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3 } = process.env
  const isAws = !AWS_ENDPOINT_URL && !AWS_ENDPOINT_URL_S3
  const client = new S3Client({
    // Most S3-compatible stores have neither regions nor per-bucket host names.
    ...(isAws ? { followRegionRedirects: true } : { forcePathStyle: true, region: await regionOfOtherStore() }),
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
  const rethrow = (error: Error & { $metadata?: { httpStatusCode?: number } }): never => {
    const code = codeOf(error.name, error.$metadata?.httpStatusCode ?? 0)
    throw new HoldfastError(code, `${location} can't be used: ${error.name}: ${error.message}`, { cause: error })
  }
  const list = async (folder: string, prefix: string) => {
    const keys = await listKeys(client, { Bucket, Prefix: objectKeyOf(folder, prefix) })
    return keys.map((key) => key.slice(objectKeyOf(folder, '').length))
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
    },
    remove: (folder, names) =>
      inParallel(names, DELETE_CONCURRENCY, async (name) => {
        await client.send(new DeleteObjectCommand({ Bucket, Key: objectKeyOf(folder, name) })).catch((error: Error) => {
          if (!ALREADY_DELETED_ERRORS.has(error.name)) rethrow(error)
        })
      }),
    close: async () => client.destroy(),
  }
}

/**
 * Returns the region of `AWS_REGION` or of the profile, or else the one that stores without regions accept. The SDK's
 * own last resort is the region of the EC2 instance, which says nothing about another store, and takes a second to
 * fail elsewhere. Only a variable turns that off, and credentials may need the same service, so it is restored.
 */
async function regionOfOtherStore(): Promise<string> {
  const { AWS_EC2_METADATA_DISABLED: before } = process.env
  process.env.AWS_EC2_METADATA_DISABLED = 'true'
  try {
    return await new S3Client({}).config.region()
  } catch {
    return 'us-east-1'
  } finally {
    if (before === undefined) delete process.env.AWS_EC2_METADATA_DISABLED
    else process.env.AWS_EC2_METADATA_DISABLED = before
  }
}

/**
 * Lists all keys, or fails. A restore would take a partial listing for older backups. The SDK's paginator ends at any
 * reply without a token, including an empty one or a proxy's page of HTML.
 */
async function listKeys(client: S3Client, query: { Bucket: string; Prefix: string }): Promise<string[]> {
  const keys: string[] = []
  const usedTokens = new Set<string>()
  let token: string | undefined
  for (;;) {
    const page = await client.send(new ListObjectsV2Command({ ...query, ContinuationToken: token }))
    const { Contents = [], KeyCount = 0, IsTruncated } = page
    if (Contents.length < KeyCount) throw incompleteListing(`has only ${Contents.length} of its ${KeyCount} keys`)
    keys.push(...Contents.map(({ Key }) => Key!))
    if (IsTruncated === false) return keys
    if (IsTruncated === undefined) throw incompleteListing('is no listing, or lacks IsTruncated')
    token = page.NextContinuationToken
    if (!token || usedTokens.has(token)) throw incompleteListing('is truncated, and has no new token to continue with')
    usedTokens.add(token)
  }
}

function incompleteListing(problem: string): Error {
  const advice = 'Check that the endpoint, and any proxy before it, supports ListObjectsV2'
  return Object.assign(new Error(`the reply to a listing ${problem}. ${advice}`), { name: 'IncompleteListing' })
}

/**
 * Tells a transient failure from a wrong bucket, region or credentials. Those end even a continuous backup, because
 * only a new process reads a rotated key from its environment or its files.
 */
function codeOf(errorName: string, httpStatus: number): ErrorCode {
  if (TRANSFER_ERRORS.has(errorName)) return 'UNAVAILABLE'
  if (errorName === 'CredentialsProviderError' || httpStatus === 401) return 'UNAUTHENTICATED'
  if (httpStatus === 403) return 'PERMISSION_DENIED'
  if (httpStatus === 404) return 'NOT_FOUND'
  return httpStatus === 301 || httpStatus === 400 ? 'FAILED_PRECONDITION' : 'UNAVAILABLE'
}
