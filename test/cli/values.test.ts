import { expect, it } from 'vitest'
import { parseValue } from '../../cli/admin/apps.js'

it.each([
  ['A03', `'"A03"'`],
  ["it's", `'"text"'`],
  ['{oops', `'"text"'`],
])('answers the argument %s with an example that a shell accepts', (text, example) => {
  expect(() => parseValue('the value', text)).toThrow(`write a string as ${example}`)
})
