/** Small inputs that are meant to cost a decoder, or whoever displays the result, far more than their size. */
import { Packr } from 'msgpackr'

const SIZE = 128 * 1024
const SET = [0x92, 0xd4, 0x48, 1, 7]

function pack(value: unknown, options: object): Uint8Array {
  return new Uint8Array(new Packr({ useRecords: false, ...options }).pack(value))
}

/** Returns arrays of which each refers twice to the one before: a tree with 2^32 leaves, in about 600 bytes. */
function sharedReferences(): Uint8Array {
  let value: unknown[] = []
  for (let depth = 0; depth < 32; depth++) value = [value, value]
  return pack(value, { structuredClone: true })
}

function cycle(): Uint8Array {
  const value: unknown[] = []
  value.push(value)
  return pack(value, { structuredClone: true })
}

function repeated(pattern: readonly number[]): Uint8Array {
  return Uint8Array.from({ length: SIZE }, (_, at) => pattern[at % pattern.length]!)
}

const LONG_NAME = 'x'.repeat(SIZE / 2)
const records = Array.from({ length: SIZE / 4 }, () => ({ [LONG_NAME]: 0 }))

export const HOSTILE_VALUES = {
  'shared references': sharedReferences(),
  // The SDK walks a value that has a Map or Set.
  'shared references beside a Set': Uint8Array.of(0x92, ...SET, ...sharedReferences()),
  // msgpackr puts the whole value into its error message.
  'shared references before a trailing byte': Uint8Array.of(...sharedReferences(), 0),
  'a cycle': cycle(),
  'records that share a long field name': pack(records, { useRecords: true }),
  'bundled strings': pack(['one string', 'another'], { bundleStrings: true }),
  'a regular expression': pack([/(a+)+$/], { moreTypes: true }),
  'an error': pack([new Error('forged')], { moreTypes: true }),
  'a typed array': pack([new Float64Array(1)], { moreTypes: true }),
  'a huge integer': pack([2n ** BigInt(SIZE)], { useBigIntExtension: true }),
  'arrays that announce 2^32 items': repeated([0xdd, 0xff, 0xff, 0xff, 0xff]),
  'arrays that announce 2^16 items': repeated([0xdc, 0xff, 0xff]),
  'arrays that are nested without end': repeated([0x91]),
}
