import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { devNull } from 'node:os'
import { buffer } from 'node:stream/consumers'
import { vi } from 'vitest'

const PAGE_KEYS = 2
const FAILS_EVERY = 7

export interface S3Reply {
  readonly status: number
  readonly body: string
}

export interface FakeS3 {
  readonly objects: Map<string, Buffer>
  /** Sees each request first. If it returns a reply, that is sent instead, and the request has no effect. */
  intercept: (request: IncomingMessage) => S3Reply | undefined
  close(): void
}

export function s3Error(status: number, code: string): S3Reply {
  return { status, body: `<Error><Code>${code}</Code></Error>` }
}

/**
 * Starts a fake S3 server with one bucket, `backups`, and points the AWS SDK at it alone. Listings have two keys per
 * page. Every seventh request is throttled or truncated.
 */
export async function startFakeS3(): Promise<FakeS3> {
  const objects = new Map<string, Buffer>()
  let requests = 0
  const server = createServer((request, response) => {
    const { pathname, searchParams: query } = new URL(request.url!, 'http://s3')
    const [, bucket, key = ''] = /^\/([^/]*)\/?(.*)$/.exec(decodeURIComponent(pathname))!
    const send = ({ status, body }: S3Reply) => response.writeHead(status).end(body)
    const answer = (body: Buffer) => {
      const reply = fake.intercept(request)
      if (reply !== undefined) return send(reply)
      const found = objects.get(key)
      if (++requests % FAILS_EVERY === 0) {
        if (request.method !== 'GET' || !found?.length) return send(s3Error(503, 'SlowDown'))
        return response
          .writeHead(200, { 'content-length': found.length })
          .write(found.subarray(1), () => response.destroy())
      }
      if (bucket !== 'backups') return send(s3Error(404, 'NoSuchBucket'))
      if (request.method === 'PUT') objects.set(key, body)
      if (request.method === 'DELETE') objects.delete(key)
      if (request.method !== 'GET') return response.end()
      if (key !== '') return found === undefined ? send(s3Error(404, 'NoSuchKey')) : response.end(found)
      return response.end(listingOf([...objects.keys()], query))
    }
    buffer(request).then(answer, () => response.destroy())
  })
  const fake: FakeS3 = { objects, intercept: () => undefined, close: () => server.close().closeAllConnections() }
  await once(server.listen(0, '127.0.0.1'), 'listening')
  stubAwsEnvironment(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  return fake
}

function listingOf(allKeys: readonly string[], query: URLSearchParams): string {
  const after = query.get('continuation-token') ?? ''
  const keys = allKeys.filter((each) => each.startsWith(query.get('prefix')!) && each > after).sort()
  const page = keys.slice(0, PAGE_KEYS).map((each) => `<Contents><Key>${each}</Key></Contents>`)
  const isTruncated = keys.length > PAGE_KEYS
  const next = isTruncated ? `<NextContinuationToken>${keys[PAGE_KEYS - 1]}</NextContinuationToken>` : ''
  const head = `<KeyCount>${page.length}</KeyCount><IsTruncated>${isTruncated}</IsTruncated>`
  return `<ListBucketResult>${head}${page.join('')}${next}</ListBucketResult>`
}

/** Hides the machine's own AWS configuration, so that no test reaches a real bucket or a metadata service. */
function stubAwsEnvironment(endpoint: string): void {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined)
  vi.stubEnv('AWS_ENDPOINT_URL', endpoint)
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'id')
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'secret')
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true')
  vi.stubEnv('AWS_CONFIG_FILE', devNull)
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', devNull)
}
