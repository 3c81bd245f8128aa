import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import type { Context } from '../../cli/context.js'
import { createProgram } from '../../cli/program.js'
import { root } from '../conventions/project.js'
import { descendantsOf, helpOf, pathOf, renderReference } from './reference.js'

const REFERENCE = 'docs/reference/cli.md'
/** "holdfast" where a command can begin, and its arguments up to the end of the line, quotation or shell command. */
const MENTION = /(?<=^[\s*#$]*|[`"'(]|[:|&;] +|--no-install |bin\/|-- |=\S+ )holdfast ([a-z][^\n`|#&;()]*)/gm

// No command is run, so none needs a context.
const program = await createProgram({} as Context)
const read = (path: string) => readFileSync(join(root, path), 'utf8')

/** Finds the command lines in a text, with each quoted argument replaced by a placeholder. */
function mentionsIn(text: string): string[] {
  return [...text.replaceAll(/\\+\n/g, ' ').matchAll(MENTION)].map(([, line]) =>
    line!
      .replaceAll(/ '[^' ]*'(?= |$)| "[^" ]*"(?= |$)/g, ' VALUE')
      .replace(/['"\\].*/, '')
      .trim(),
  )
}

/** Whether a command line names an existing command or group, and only flags which that command has. */
function exists(line: string): boolean {
  const words = line.split(/ +/)
  let command = program
  while (command.commands.length > 0 && words.length > 0 && words[0] !== '--help') {
    const word = words.shift()!
    if (word === '…' || word.startsWith('${')) return true
    const subcommand = command.commands.find((each) => each.name() === word)
    if (subcommand === undefined) return false
    command = subcommand
  }
  const known = ['--help', ...command.options.flatMap(({ long, short }) => [long, short])]
  const beforeDashes = words.includes('--') ? words.slice(0, words.indexOf('--')) : words
  return beforeDashes.flatMap((word) => /^--?[a-z][\w-]*/.exec(word) ?? []).every((flag) => known.includes(flag))
}

describe('the documentation of the command line', () => {
  it('gives every command a description and an example', () => {
    for (const command of descendantsOf(program)) {
      expect(command.description()).not.toBe('')
      if (command.commands.length === 0)
        expect(helpOf(command)).toMatch(new RegExp(`Examples:\n  .*${pathOf(command)}`))
    }
  })

  it('lists every top-level command under a heading', () => {
    expect(helpOf(program)).toMatch(/^Keys and values:\n {2}get /m)
    expect(helpOf(program)).not.toMatch(/^Commands:/m)
  })

  it(`in ${REFERENCE} is up to date`, () => {
    const generated = renderReference(program)
    if (process.env.UPDATE_DOCS === '1') writeFileSync(join(root, REFERENCE), generated)
    expect(read(REFERENCE), 'regenerate it with: UPDATE_DOCS=1 npm test -- test/cli/documentation').toBe(generated)
  })

  it('mentions only commands and flags that exist, also in messages, examples and deployment files', () => {
    const files = ['cli', 'deploy', 'docs', 'examples', 'proto', 'src']
      .flatMap((folder) => readdirSync(join(root, folder), { recursive: true }).map((name) => `${folder}/${name}`))
      .concat(readdirSync(root).filter((name) => name.endsWith('.md')))
      .filter((path) => /(\.(md|ts|py|proto|yaml|json|service)|Dockerfile)$/.test(path))
      .filter((path) => path !== 'CHANGELOG.md' && path !== REFERENCE)
    const mentions = files.flatMap((path) => mentionsIn(read(path)).map((line) => ({ path, line })))
    expect(mentions.length).toBeGreaterThan(200)
    expect(mentions.filter(({ line }) => !exists(line)).map(({ path, line }) => `${path}: ${line}`)).toEqual([])
  })

  it.each(['run `holdfast nodes`', 'holdfast backup /mnt', `see "holdfast get '[1]' --fast"`])(
    'would be wrong with: %s',
    (text) => {
      expect(mentionsIn(text).map(exists)).toEqual([false])
    },
  )
})
