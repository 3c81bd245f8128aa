import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'

const PAGE_KEYS = 2
const FAILS_EVERY = 7

/**
 * Starts a fake S3 server with one bucket, `backups`. Listings have two keys per page. Every seventh request is
 * throttled or truncated.
 */
export async function startFakeS3(): Promise<{ url: string; close(): void }> {
  const objects = new Map<string, Buffer>()
  let requests = 0
  const server = createServer((request, response) => {
    const { pathname, searchParams: query } = new URL(request.url!, 'http://s3')
    const [, bucket, key = ''] = /^\/([^/]*)\/?(.*)$/.exec(decodeURIComponent(pathname))!
    const fail = (status: number, code: string) => response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`)
    const answer = (body: Buffer) => {
      const found = objects.get(key)
      if (++requests % FAILS_EVERY === 0) {
        if (request.method !== 'GET' || !found?.length) return fail(503, 'SlowDown')
        return response
          .writeHead(200, { 'content-length': found.length })
          .write(found.subarray(1), () => response.destroy())
      }
      if (key.endsWith('denied')) return fail(403, 'AccessDenied')
      if (bucket !== 'backups') return fail(404, 'NoSuchBucket')
      if (request.method === 'PUT') objects.set(key, body)
      if (request.method === 'DELETE') objects.delete(key)
      if (request.method !== 'GET') return response.end()
      if (key !== '') return found === undefined ? fail(404, 'NoSuchKey') : response.end(found)
      const after = query.get('continuation-token') ?? ''
      const keys = [...objects.keys()].filter((each) => each.startsWith(query.get('prefix')!) && each > after).sort()
      const page = keys.slice(0, PAGE_KEYS).map((each) => `<Contents><Key>${each}</Key></Contents>`)
      const next =
        keys.length > PAGE_KEYS ? `<NextContinuationToken>${keys[PAGE_KEYS - 1]}</NextContinuationToken>` : ''
      return response.end(`<ListBucketResult>${page.join('')}${next}</ListBucketResult>`)
    }
    buffer(request).then(answer, () => response.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () => server.close().closeAllConnections(),
  }
}
