// Takes commands out of the documentation, so that the test fails if they stop working.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../conventions/project.js'

/** Maps the example values in a text to those of the test. */
export type Replacements = Readonly<Record<string, string>>

/** Fails if one of the example values does not occur. */
export function replaceIn(text: string, replacements: Replacements): string {
  let result = text
  for (const [example, value] of Object.entries(replacements)) {
    if (!result.includes(example)) throw new Error(`expected ${example} in:\n${text}`)
    result = result.replaceAll(example, () => value)
  }
  return result
}

/** The text under one heading of a page. */
export class Section {
  readonly text: string
  readonly #blocks: readonly string[]

  constructor(page: string, heading: string, replacements: Replacements = {}) {
    const sections = readFileSync(join(root, page), 'utf8').split(/^##+ /m)
    const text = sections.find((each) => each.startsWith(`${heading}\n`))
    if (text === undefined) throw new Error(`${page} has no section "${heading}"`)
    this.text = replaceIn(text, replacements)
    this.#blocks = [...this.text.matchAll(/```sh\n(.*?)```/gs)].map(([, code]) =>
      code!
        .replaceAll(/^ +| +# .*/gm, '')
        .replaceAll('\\\n', '')
        .trim(),
    )
  }

  /** Returns the first block of shell commands that contains `words`. */
  block(words: string, replacements: Replacements = {}): string {
    const block = this.#blocks.find((each) => each.includes(words))
    if (block === undefined) throw new Error(`no command has "${words}" in the section ${this.text}`)
    return replaceIn(block, replacements)
  }

  /** Returns the first command that contains `words`, for blocks that list alternatives. */
  command(words: string, replacements: Replacements = {}): string {
    const lines = this.block(words).split('\n')
    return replaceIn(lines.find((line) => line.includes(words))!, replacements)
  }
}

export const guide = (name: string, heading: string, replacements?: Replacements) =>
  new Section(`docs/guides/${name}.md`, heading, replacements)
