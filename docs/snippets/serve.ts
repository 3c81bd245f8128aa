import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { HoldfastError } from 'holdfast'

/** A response: `body` is sent as text if it is a string, else as JSON. */
export interface HttpResponse {
  readonly status?: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: unknown
}

/** Serves HTTP on 127.0.0.1, on port PORT or a free one, until Ctrl-C; then calls `close`. */
export function serve(
  handler: (request: IncomingMessage, path: readonly string[]) => Promise<HttpResponse>,
  close: () => unknown,
) {
  const respond = async (request: IncomingMessage): Promise<HttpResponse> =>
    handler(request, request.url!.split('/').slice(1).map(decodeURIComponent))
  const server = createServer((request, response) => {
    void respond(request)
      // The error's message names the wrong value and what was expected.
      .catch((error: unknown): HttpResponse => ({ status: statusOf(error), body: String(error) }))
      .then(({ status = 200, headers = {}, body = '' }) => {
        response.writeHead(status, headers)
        response.end(typeof body === 'string' ? body : JSON.stringify(body))
      })
  })
  server.listen(Number(process.env.PORT ?? 0), '127.0.0.1', () => {
    console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  })
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    // npm passes Ctrl-C on, so the signal may arrive twice.
    process.on(signal, () => {
      if (server.listening) server.close(close)
      server.closeIdleConnections()
    })
  }
}

function statusOf(error: unknown): number {
  // decodeURIComponent failed: the path is malformed.
  if (error instanceof URIError) return 400
  return error instanceof HoldfastError ? 503 : 500
}

export async function bodyOf(request: IncomingMessage): Promise<string> {
  let text = ''
  for await (const chunk of request.setEncoding('utf8')) text += chunk
  return text
}
