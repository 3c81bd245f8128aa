import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type Edit, editSources, type Mutant } from './mutant.js'
import { runNode } from './run-node.js'

const BUILD_MS_MAX = 600_000

/** A temporary copy of the checkout to which mutants are applied. It includes the build output, so it compiles quickly. */
export class WorkingCopy {
  readonly folder: string
  /** The unedited content of each edited file, by its absolute path. */
  readonly #originals = new Map<string, string>()

  /** Copies all tracked files of `root` in their present state, and the compiled files. */
  constructor(root: string) {
    this.folder = mkdtempSync(join(tmpdir(), 'holdfast-mutants-'))
    process.once('exit', () => this.remove())
    const listed = execFileSync('git', ['ls-files', '-z'], { cwd: root, encoding: 'utf8' })
    const paths = listed.split('\0').filter((path) => path !== '' && existsSync(join(root, path)))
    for (const path of paths) {
      mkdirSync(dirname(join(this.folder, path)), { recursive: true })
      cpSync(join(root, path), join(this.folder, path))
    }
    for (const built of ['dist', 'src/common/protocol/generated', 'src/app/http/generated']) {
      cpSync(join(root, built), join(this.folder, built), { recursive: true })
    }
    symlinkSync(join(root, 'node_modules'), join(this.folder, 'node_modules'))
  }

  /** Reverts the previous mutants, applies these and compiles. Returns null on success, otherwise the error text. */
  async apply(...mutants: readonly Mutant[]): Promise<string | null> {
    this.#revert()
    try {
      this.#edit(mutants.flatMap(({ edits }) => edits))
    } catch (error) {
      return `does not apply: ${(error as Error).message}`
    }
    const tsc = join(this.folder, 'node_modules', 'typescript-native', 'bin', 'tsc')
    const rolldown = join(this.folder, 'node_modules', 'rolldown', 'bin', 'cli.mjs')
    for (const args of [
      // A mutant often leaves a variable unused.
      [tsc, '-p', '.', '--noUnusedLocals', 'false', '--noUnusedParameters', 'false'],
      [rolldown, '-c'],
    ]) {
      const { code, output } = await runNode(args, { cwd: this.folder, timeoutMs: BUILD_MS_MAX })
      if (code !== 0) return `does not compile: ${output.trim().slice(0, 1_000)}`
    }
    return null
  }

  #edit(edits: readonly Edit[]): void {
    for (const [file, source] of editSources(this.folder, edits)) {
      const path = join(this.folder, file)
      this.#originals.set(path, readFileSync(path, 'utf8'))
      writeFileSync(path, source)
    }
  }

  #revert(): void {
    for (const [path, source] of this.#originals) writeFileSync(path, source)
    this.#originals.clear()
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}
