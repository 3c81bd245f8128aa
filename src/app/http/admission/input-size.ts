import { HoldfastError } from '../../../common/base/errors.js'

/** Parsing and validating take time for each value, during which the server answers nobody. */
const INPUT_VALUES_MAX = 100_000
/** This much input takes about as long as one small call. */
const PER_CALL = { length: 4 * 1024, values: 64 }
const VALUE_BYTES = 64
const [QUOTE, BACKSLASH, COMMA, BRACKET, BRACE] = Buffer.from('"\\,[{')

/**
 * Estimates what JSON text will cost, without parsing it: its time as a number of calls, and its memory.
 *
 * @throws HoldfastError `TOO_LARGE`.
 */
export function measureInput(text: string): { calls: number; bytes: number } {
  const values = countValues(text)
  if (values > INPUT_VALUES_MAX)
    throw new HoldfastError('TOO_LARGE', `the request has over ${INPUT_VALUES_MAX} JSON values; send fewer at once`)
  return {
    calls: Math.floor(text.length / PER_CALL.length + values / PER_CALL.values),
    bytes: text.length + values * VALUE_BYTES,
  }
}

/** Each nested value follows a comma or an opening bracket. The count stops just above the limit. */
function countValues(text: string): number {
  let values = 0
  let isInString = false
  for (let at = 0; at < text.length && values <= INPUT_VALUES_MAX; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) isInString = !isInString
    else if (code === BACKSLASH) at++
    else if (!isInString && (code === COMMA || code === BRACKET || code === BRACE)) values++
  }
  return values
}
