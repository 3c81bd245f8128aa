// A user's library must not depend on `holdfast/internal/…`, which changes in any release.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { root } from '../conventions/project.js'
import { COMPILERS } from '../types/compilers.js'
import { projects } from './projects.js'

/** The compiler finds a type only in the entry points that a library imports, so each library imports few of them. */
const LIBRARIES = [
  { name: 'app', files: ['definitions.ts', 'app.ts', 'handles.ts'] },
  { name: 'page', files: ['page.ts', 'reuse.ts'] },
  { name: 'store', files: ['store.ts'] },
  { name: 'servers', files: ['servers.ts'] },
]

const COMPILER_OPTIONS = {
  module: 'nodenext',
  target: 'esnext',
  strict: true,
  skipLibCheck: true,
  types: ['node'],
  declaration: true,
  emitDeclarationOnly: true,
}

export function declarationsSuite(): void {
  const project = projects.npm

  beforeAll(() => {
    project.copy('test/packages/library', 'library')
    project.link('library/node_modules/zod', join(root, 'node_modules/zod'))
  })

  describe.each(COMPILERS)('from $compiler', ({ tsc }) => {
    it.each(LIBRARIES)('import only public entry points, for the library $name', async ({ files }) => {
      const compilerOptions = { ...COMPILER_OPTIONS, outDir: 'out' }
      project.write('library/tsconfig.json', JSON.stringify({ compilerOptions, files }))
      expect(await project.run(`rm -rf library/out; node ${tsc} -p library || true`)).toBe('')

      const folder = join(project.path, 'library/out')
      const declarations = readdirSync(folder).map((name) => readFileSync(join(folder, name), 'utf8'))
      const imports = declarations.join('').match(/import\("holdfast[^"]*"\)\.\w+/g) ?? []
      expect(imports).not.toEqual([])
      expect(imports.filter((each) => /\/(internal|dist)\//.test(each))).toEqual([])
    })
  })
}
