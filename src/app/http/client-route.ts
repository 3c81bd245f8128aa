/** The HTTP route from which a browser can load Holdfast's browser client. */

import type { Exchange } from './exchange.js'
import { type ByteRange, type Digest, digestOf, sendStatic } from './static-content.js'

export const CLIENT_PATH = '/-/client.js'

let clientDigest: Promise<Digest> | undefined

/** Serves `holdfast/browser` as one module, for web pages without a bundler. */
export async function sendClient(exchange: Exchange): Promise<void> {
  const { CLIENT_MODULE } = await import('./generated/client-module.js')
  const bytes = Buffer.from(CLIENT_MODULE)
  const read = ({ start, end }: ByteRange) => [bytes.subarray(start, end)]
  const content = { type: 'text/javascript; charset=utf-8', size: bytes.length, read }
  clientDigest ??= digestOf(content)
  await sendStatic(exchange, content, await clientDigest)
}
