import { expect, it } from 'vitest'
import { table } from '../../cli/output/tables.js'
import { type Terminal, withEscapedControls } from '../../cli/output/terminal.js'

/** Sets the clipboard, clears the screen, and overwrites the line. */
const ATTACK = '\x1b]52;c;cm0=\x07\x9b2J\rok\t\n'
const ESCAPED = '\\u001b]52;c;cm0=\\u0007\\u009b2J\\u000dok\t\n'

it.each([
  ['escapes a result for a terminal', 'write', true, ESCAPED],
  ['keeps a result for a pipe exact', 'write', false, ATTACK],
  ['escapes an error', 'note', false, ESCAPED],
] as const)('the CLI %s', async (_, method, outputIsTty, expected) => {
  const printed: unknown[] = []
  const terminal = { outputIsTty, [method]: (text: string) => printed.push(text) } as unknown as Terminal
  await withEscapedControls(terminal)[method](ATTACK)
  expect(printed).toEqual([expected])
})

it('a cell cannot add a row to a table', () => {
  expect(table(['HOST'], [['one\ntwo']])).toBe('HOST\none\\u000atwo\n')
})
