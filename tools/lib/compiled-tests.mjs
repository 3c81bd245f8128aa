// Tests run against the compiled JavaScript in dist, which is what ships, loads fastest, and is where worker threads
// find their entry points. Yet people name the .ts file of a test, and expect failures to point there. So Vitest is given
// the .ts files, and these plugins answer with what the compiler has made of them.
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { run } from './processes.mjs'

const BUILD_FAILED = 'The build has failed, so no test can run. Its errors are printed above.'

export class CompiledTests {
  #root

  constructor(root) {
    this.#root = root
  }

  async buildOrThrow() {
    if (!(await this.#build())) throw new Error(BUILD_FAILED)
  }

  /** A Vite plugin that replaces a test file with its compiled output, and resolves its imports from there. */
  loadPlugin() {
    const compiledPathOf = (source) => join(this.#root, 'dist', relative(this.#root, source).replace(/\.ts$/, '.js'))
    return {
      name: 'holdfast:load-compiled-tests',
      enforce: 'pre',
      // The compiler has already removed the types.
      config: () => ({ oxc: false }),
      resolveId(specifier, importer, options) {
        if (importer === undefined || !isTestFile(importer)) return null
        return this.resolve(specifier, compiledPathOf(importer), options)
      },
      load: (id) => {
        if (!isTestFile(id)) return null
        return readCompiled({ source: id, compiled: compiledPathOf(id) })
      },
    }
  }

  /** A Vitest plugin that builds before each rerun in watch mode. */
  watchPlugin() {
    return {
      name: 'holdfast:build-before-reruns',
      configureVitest: ({ vitest }) => {
        vitest.onTestsRerun(async (specifications) => {
          // A failed build must not end watch mode. It fails the test files instead, until the next change.
          vitest.provide('buildFailure', (await this.#build()) ? undefined : BUILD_FAILED)
          for (const { moduleId } of specifications) vitest.invalidateFile(moduleId)
        })
      },
    }
  }

  /** Returns whether the build has succeeded. */
  async #build() {
    // The compiler's output goes to stderr, because a reporter may be writing JSON to stdout.
    const options = { cwd: this.#root, stdio: ['ignore', process.stderr, process.stderr] }
    const code = await run(process.execPath, [join(this.#root, 'tools/run.mjs'), 'build'], options)
    return code === 0
  }
}

function isTestFile(path) {
  return path.endsWith('.test.ts')
}

function readCompiled({ source, compiled }) {
  // Tests find programs and workers relative to `import.meta`, so it must describe the compiled file. The statement
  // shares the first line, to keep the line numbers of the source map.
  const meta = { url: pathToFileURL(compiled).href, filename: compiled, dirname: dirname(compiled) }
  const body = readFileSync(compiled, 'utf8').replace(/^\/\/# sourceMappingURL=.*$/m, '')
  const code = `Object.assign(import.meta, ${JSON.stringify(meta)});${body}`
  // The working copy of the mutants has no source maps.
  if (!existsSync(`${compiled}.map`)) return { code }
  const map = JSON.parse(readFileSync(`${compiled}.map`, 'utf8'))
  return { code, map: { ...map, sources: [source] } }
}
