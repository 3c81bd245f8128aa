import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Mutant } from './mutant.js'
import { runNode } from './program.js'

const BUILD_MS_MAX = 600_000

/** A copy of the checkout with its compiled files, in which bugs are planted. Compilation is incremental. */
export class WorkingCopy {
  readonly folder: string
  readonly #planted: Mutant[] = []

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

  /** Plants these bugs instead of the last ones, and compiles. Null: it succeeded; otherwise the error. */
  async plant(...mutants: readonly Mutant[]): Promise<string | null> {
    for (const planted of this.#planted.splice(0).reverse()) this.#apply(planted, '--reverse')
    try {
      for (const mutant of mutants) {
        this.#apply(mutant)
        this.#planted.push(mutant)
      }
    } catch (error) {
      return `does not apply: ${String((error as { stderr?: unknown }).stderr ?? error).trim()}`
    }
    const tsc = join(this.folder, 'node_modules', 'typescript-native', 'bin', 'tsc')
    const rolldown = join(this.folder, 'node_modules', 'rolldown', 'bin', 'cli.mjs')
    for (const args of [
      // A bug often leaves something unused.
      [tsc, '-p', '.', '--noUnusedLocals', 'false', '--noUnusedParameters', 'false'],
      [rolldown, '-c'],
    ]) {
      const { code, output } = await runNode(args, { cwd: this.folder, msMax: BUILD_MS_MAX })
      if (code !== 0) return `does not compile: ${output.trim().slice(0, 1_000)}`
    }
    return null
  }

  #apply({ path }: Mutant, ...flags: readonly string[]): void {
    // Ignores a git checkout that contains the temporary folder.
    const env = { ...process.env, GIT_CEILING_DIRECTORIES: dirname(this.folder) }
    execFileSync('git', ['apply', ...flags, path], { cwd: this.folder, env, stdio: 'pipe' })
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}
