import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Mutant } from './mutant.js'
import { runNode } from './run-node.js'

const BUILD_MS_MAX = 600_000

/** A temporary copy of the checkout to which mutants are applied. It includes the build output, so it compiles quickly. */
export class WorkingCopy {
  readonly folder: string
  readonly #applied: Mutant[] = []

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
    for (const built of ['dist', 'src/common/protocol/generated']) {
      cpSync(join(root, built), join(this.folder, built), { recursive: true })
    }
    symlinkSync(join(root, 'node_modules'), join(this.folder, 'node_modules'))
  }

  /** Reverts the previous mutants, applies these and compiles. Returns null on success, otherwise the error text. */
  async apply(...mutants: readonly Mutant[]): Promise<string | null> {
    for (const applied of this.#applied.splice(0).reverse()) this.#gitApply(applied, '--reverse')
    try {
      for (const mutant of mutants) {
        this.#gitApply(mutant)
        this.#applied.push(mutant)
      }
    } catch (error) {
      return `does not apply: ${String((error as { stderr?: unknown }).stderr ?? error).trim()}`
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

  #gitApply({ path }: Mutant, ...flags: readonly string[]): void {
    // Stop git from using a repository that happens to contain the temporary folder.
    const env = { ...process.env, GIT_CEILING_DIRECTORIES: dirname(this.folder) }
    execFileSync('git', ['apply', ...flags, path], { cwd: this.folder, env, stdio: 'pipe' })
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}
