// Decodes inputs and formats the results, as a reader that displays them would. It runs in a worker thread, so that
// the test can limit its memory and survive an endless loop.
import { parentPort, workerData } from 'node:worker_threads'
import { gzipSync } from 'node:zlib'
import { applyDelta } from '../../src/app/model/entity/delta/format.js'
import { ROW_DEPTH_MAX } from '../../src/app/runtime/base/row-shapes.js'
import { decodeFrame } from '../../src/app/runtime/routing/channel.js'
import { valueFromJson, valueToJson } from '../../src/client/data/value-json.js'
import { decodeValue } from '../../src/client/data/values.js'
import { isWithinDepth } from '../../src/common/base/checks.js'
import { binaryFromBytes, decodeTuple } from '../../src/common/base/tuple.js'
import { parseJson } from '../../src/common/json/text.js'
import { parseAuthorization } from '../../src/common/security/credentials.js'
import { decodeIndex } from '../../src/platform/deploy/file-index.js'

const DECODERS = {
  value: (bytes: Uint8Array) => decodeValue(bytes, 'msgpack'),
  frame: decodeFrame,
  json: (bytes: Uint8Array) => decodeValue(bytes, 'json'),
  body: (bytes: Uint8Array) => valueFromJson(parseJson(Buffer.from(bytes).toString())),
  key: (bytes: Uint8Array) => decodeTuple(binaryFromBytes(bytes)),
  delta: (bytes: Uint8Array) =>
    applyDelta({ list: [1, 2, 3], text: 'abc' }, decodeValue(bytes, 'msgpack'), { operations: 0 }),
  release: (bytes: Uint8Array) => decodeIndex(gzipSync(bytes)),
  login: (bytes: Uint8Array) => parseAuthorization(binaryFromBytes(bytes)),
}

export interface DecodingJob {
  readonly decoder: keyof typeof DECODERS
  readonly inputs: readonly Uint8Array[]
}

/** The length of an input's value as JSON, or that the decoder has thrown. */
export type DecodingResult = number | 'refused'

function decode(decoder: DecodingJob['decoder'], bytes: Uint8Array): DecodingResult {
  let value: unknown
  try {
    value = DECODERS[decoder](bytes)
  } catch {
    return 'refused'
  }
  // The console does the same.
  if (!isWithinDepth(value, ROW_DEPTH_MAX)) return 'refused'
  return JSON.stringify(valueToJson(value)).length
}

const { decoder, inputs } = workerData as DecodingJob
parentPort!.postMessage(inputs.map((bytes) => decode(decoder, bytes)))
