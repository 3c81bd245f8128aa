import { HoldfastError } from '../../src/common/base/errors.js'
import { decodeText, secretOf } from '../../src/common/process/user-text.js'
import { inputOf, type Terminal } from '../output/terminal.js'

const SECRET_BYTES_MAX = 16 * 1024

/** Reads a secret or a password from standard input. It must fit into an environment variable, which cannot hold NUL. */
export async function readSecret(terminal: Terminal, what: string): Promise<string> {
  let bytes = Buffer.alloc(0)
  for await (const chunk of inputOf(terminal)) {
    bytes = Buffer.concat([bytes, chunk])
    if (bytes.length > SECRET_BYTES_MAX) throw unusable(what)
  }
  const text = secretOf(decodeText(bytes, `${what} on standard input`))
  if (text === '' || text.includes('\0')) throw unusable(what)
  return text
}

function unusable(what: string): HoldfastError {
  const expected = `1 to ${SECRET_BYTES_MAX} bytes of UTF-8 text on standard input`
  return new HoldfastError('INVALID_ARGUMENT', `expected ${what} as ${expected}; encode binary data as base64`)
}
