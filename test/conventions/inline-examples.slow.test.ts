import { describe, expect, it } from 'vitest'
import { checkInlineExamples } from './inline-examples.js'
import { pages, readText } from './pages.js'

const block = (code: string) => `\`\`\`ts\n${code}\n\`\`\``

it('every example that is written in a page compiles against the public API', () => {
  const errors = checkInlineExamples(pages.map((path) => ({ path, text: readText(path) })))
  expect(errors.join('\n')).toBe('')
})

describe('the check of examples', () => {
  it.each([
    ['a method that does not exist', ['# Title', block("await db.putt('a', 1)")], /^page.md:3: .*putt/],
    ['a syntax error', [block('const answer = )')], /^page.md:2: /],
    ['a misuse of a hidden name', ['<!-- ts declare const id: string -->', block('id.nope')], /^page.md:3: .*'string'/],
    [
      'a misuse of the latest declaration of a name',
      [block("const answer = 'text'"), block('const answer = [42]'), block('answer.nope')],
      /^page.md:8: .*number\[\]/,
    ],
    [
      'a misuse of an imported snippet',
      [block("import { Counter } from './entities/counter.js'\napp.entity(Counter, 'a').nope()")],
      /^page.md:3: .*nope/,
    ],
  ])('names the page and line of %s', (_, parts, error) => {
    expect(checkInlineExamples([{ path: 'page.md', text: parts.join('\n') }])).toEqual([expect.stringMatching(error)])
  })
})
