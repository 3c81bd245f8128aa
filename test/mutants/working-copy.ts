import { execFileSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import ts from 'typescript'
import { type Edit, editSources } from './mutant.js'

const BUILD_OUTPUT = ['dist', 'src/common/protocol/generated', 'src/app/http/generated']
const COMPILER_OPTIONS = { target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.ESNext, verbatimModuleSyntax: true }

/** A temporary copy of a built checkout, to which mutants are applied. It is removed when the process exits. */
export class WorkingCopy {
  readonly folder = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-mutants-')))

  constructor(root: string) {
    process.once('exit', () => this.remove())
    const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard']
    const sources = execFileSync('git', args, { cwd: root, encoding: 'utf8' }).split('\0')
    const paths = [...sources, ...BUILD_OUTPUT].filter((path) => path !== '' && existsSync(join(root, path)))
    // Declarations and source maps are two thirds of the compiled files, and no killer needs them.
    const filter = (path: string) => !(path.startsWith(join(root, 'dist')) && /\.(d\.ts|map)$/.test(path))
    for (const path of paths) cpSync(join(root, path), join(this.folder, path), { recursive: true, filter })
    symlinkSync(join(root, 'node_modules'), join(this.folder, 'node_modules'))
  }

  /**
   * Applies edits for the duration of `action`. Only the edited files are transpiled, without type checks, so the
   * bundles of the CLI and the browser client stay unmutated.
   */
  async withEdits<T>(edits: readonly Edit[], action: () => Promise<T>): Promise<T> {
    const originals = new Map<string, Buffer>()
    const overwrite = (file: string, text: string): void => {
      const path = join(this.folder, file)
      originals.set(path, readFileSync(path))
      writeFileSync(path, text)
    }
    try {
      for (const [file, source] of editSources(this.folder, edits)) {
        overwrite(file, source)
        overwrite(join('dist', file.replace(/\.ts$/, '.js')), ts.transpile(source, COMPILER_OPTIONS))
      }
      return await action()
    } finally {
      for (const [path, content] of originals) writeFileSync(path, content)
    }
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}
