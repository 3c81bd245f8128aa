import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import type { DetectionSearch } from './detection.js'
import type { Mutant } from './mutant.js'

/** One saved result, stored as a line of JSON. */
interface Line {
  readonly mutant: string
  /** The digest of the mutant's edits. */
  readonly edits: string
  /** The digest of the sources. */
  readonly tree: string
  readonly testSelection: string
  readonly search: DetectionSearch
}

/** The results of earlier runs (`--save`). A complete run takes hours, and this lets it resume after an interruption. */
export class SavedResults {
  readonly #path: string
  readonly #tree: string
  readonly #testSelection: string
  readonly #lines: readonly Line[]

  /** `root` is the checkout. `testSelection` describes the tests tried, which matters only for undetected mutants. */
  constructor({ path, root, testSelection }: { path: string; root: string; testSelection: string }) {
    this.#path = path
    this.#tree = treeDigest(root)
    this.#testSelection = testSelection
    const text = existsSync(path) ? readFileSync(path, 'utf8') : ''
    // The last line may be incomplete if the run was killed.
    const completeLines = text.slice(0, text.lastIndexOf('\n') + 1).split('\n')
    this.#lines = completeLines.filter((line) => line !== '').map((line) => JSON.parse(line) as Line)
  }

  /** Returns the saved result for the same edits and sources, or null. */
  find(mutant: Mutant): DetectionSearch | null {
    const edits = editsDigest(mutant)
    const found = this.#lines.findLast((line) => {
      const isSame = line.mutant === mutant.name && line.edits === edits && line.tree === this.#tree
      return isSame && (line.search.detection !== null || line.testSelection === this.#testSelection)
    })
    return found?.search ?? null
  }

  add(mutant: Mutant, search: DetectionSearch): void {
    const line = {
      mutant: mutant.name,
      edits: editsDigest(mutant),
      tree: this.#tree,
      testSelection: this.#testSelection,
      search,
    }
    appendFileSync(this.#path, `${JSON.stringify(line satisfies Line)}\n`)
  }
}

function editsDigest({ edits }: Mutant): string {
  return digestOf(JSON.stringify(edits))
}

/** Digest of all tracked files except the mutants and the documentation. */
function treeDigest(root: string): string {
  const git = (...args: string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 2 ** 28 })
  const isCode = (line: string) => !/\t(test\/mutants\/|docs\/)|\.md$/.test(line)
  const committed = git('ls-tree', '-r', 'HEAD').split('\n').filter(isCode)
  return digestOf(committed.join('\n') + git('diff', 'HEAD', '--', '.', ':!test/mutants', ':!docs', ':!*.md'))
}

function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 16)
}
