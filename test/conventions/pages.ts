// Reads the documentation's pages and their TypeScript blocks.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { filesUnder, root } from './project.js'

/** Folders whose files are compiled and run by tests. */
const TESTED_FOLDERS = ['docs/snippets', 'examples', 'test/testing/example']

export interface CodeBlock {
  readonly code: string
  readonly language: string
  /** The line of the page on which the code begins. */
  readonly line: number
  /** The tested file that contains this code, if there is one. */
  readonly excerptOf: string | undefined
}

export const readText = (path: string) => readFileSync(join(root, path), 'utf8')
const unindent = (code: string) => code.replaceAll(/^ +/gm, '').trim()

export const pages = [
  ...readdirSync(root).filter((name) => name.endsWith('.md')),
  'site/home.md',
  ...filesUnder('docs', '.md').filter((page) => !page.includes('api-reports')),
]

const testedFiles = TESTED_FOLDERS.flatMap((folder) => [
  ...filesUnder(folder, '.ts'),
  ...filesUnder(folder, '.tsx'),
]).map((path) => ({ path, text: unindent(readText(path)) }))

/** Returns the fenced blocks, and the declarations that a page hides in `<!-- ts ... -->` comments. */
export function codeBlocksOf(markdown: string): CodeBlock[] {
  return [...markdown.matchAll(/```(tsx?)\n(.*?)```|<!-- ts(\s.*?)-->/gs)].map((match) => {
    const [, language = 'ts', shown, hidden] = match
    const line = markdown.slice(0, match.index).split('\n').length
    if (shown === undefined) return { code: hidden!, language, line, excerptOf: undefined }
    const excerpt = unindent(shown)
    const excerptOf = testedFiles.find(({ text }) => text.includes(excerpt))?.path
    return { code: shown, language, line: line + 1, excerptOf }
  })
}
