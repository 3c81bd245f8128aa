/** Reads an env file. Its parser skips or cuts what it does not understand, so such lines are refused first. */
import { readFileSync } from 'node:fs'
import { parse } from 'dotenv'
import { HoldfastError } from '../../src/common/base/errors.js'
import { decodeText } from '../../src/common/process/user-text.js'

/** Shells, Compose and dotenv disagree on other escapes than \n, and on a # that follows no space. */
const QUOTED = /"(?:[^"\\]|\\n)*"|'[^']*(?<!\\)'|`[^`]*(?<!\\)`/.source
const BARE = /[^\s"'`#](?:[^\r\n#]*[^\s#])?/.source
const VALUE = `(?:${QUOTED})(?:#.*)?|${BARE}`
/** Matches the longest beginning of a file that has only assignments, comments and blank lines. */
const CLEAR_LINES = new RegExp(
  String.raw`^(?:[ \t]*(?:(?:export +)?[\w.-]+[ \t]*=(?:[ \t]*(?:${VALUE}))?[ \t]*)?(?:(?<!\S)#.*)?(?:\r\n?|\n|$))*`,
)

/** @throws HoldfastError `INVALID_ARGUMENT` that names the line, but not its value, which may be a secret. */
export function readEnvFile(file: string): Record<string, string> {
  const text = decodeText(readFileSync(file), file)
  const clear = CLEAR_LINES.exec(text)![0]
  if (clear === text) return parse(text)
  const line = clear.split(/\r\n?|\n/).length
  const advice = `put a value that has a #, a double quote or a backslash in single quotes, as in NAME='{"a":1}'`
  throw new HoldfastError('INVALID_ARGUMENT', `line ${line} of ${file} is not a plain NAME=VALUE; ${advice}`)
}
