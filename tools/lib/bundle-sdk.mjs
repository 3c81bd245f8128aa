// Bundles the SDK, because Node takes longer to find, read and link its six hundred modules than to run them
// (decision 0075).
import { readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { decode, encode } from '@jridgewell/sourcemap-codec'
import { rolldown } from 'rolldown'
import { moduleOf, packageOf } from './imports.mjs'
import { SDK } from './packages.mjs'

/**
 * This module must run before the packages that its importers import. A bundler moves all imports to the top of a chunk,
 * and rewrites `require`, so the module remains a file of its own.
 */
const UNBUNDLED = 'src/common/process/bundled-require'

const VIRTUAL = '\0barrel:'

const isNetwork = (name) => /^(@grpc\/|ws$)/.test(name)

/**
 * The server imports the SDK's internals through these entry points. A module belongs to the first one that allows all
 * the modules and packages that it loads, so that a command or a node loads only the layers that it uses.
 */
const BARRELS = [
  { name: 'base', allows: (name) => /^src\/common\/(base|process)\//.test(name) },
  { name: 'data', allows: (name) => !name.startsWith('src/app/') && !isNetwork(name) },
  { name: 'client', allows: (name) => !name.startsWith('src/app/') },
  { name: 'model', allows: (name) => !/^src\/app\/(?!model\/)/.test(name) && !isNetwork(name) },
  { name: 'runtime', allows: (name) => !isNetwork(name) },
  { name: 'host', allows: () => true },
]

/** The specifier with which the server imports a file of the SDK. */
export function internalName(module) {
  return `${SDK.name}/internal/${relative('src', module)}.js`
}

/**
 * Keeps only the first position of each source line in a source map. That makes it several times smaller, and as much
 * faster to decode for the first stack trace.
 */
function withoutColumns(text) {
  const map = JSON.parse(text)
  const startsLine = ([, file, line], at, segments) =>
    at === 0 || segments[at - 1][1] !== file || segments[at - 1][2] !== line
  const lines = decode(map.mappings).map((segments) =>
    segments.filter(startsLine).map((segment) => segment.slice(0, 4)),
  )
  return JSON.stringify({ ...map, names: [], mappings: encode(lines) })
}

/** Collects the modules that the server imports, and then bundles the SDK with entry points for them. */
export class SdkBundle {
  #root
  #modules
  /** The export statements of each barrel, by its module. */
  #barrels = new Map()

  /** `modules` is the SDK's compiled code, as returned by `readReachable`. */
  constructor(root, modules) {
    this.#root = root
    this.#modules = modules
  }

  /** Returns the code that stands for `module` in the server's bundle. It has the same exports. */
  async share(module) {
    if (module === UNBUNDLED) return `import '${internalName(module)}'`
    const names = Object.keys(await import(pathToFileURL(join(this.#root, 'dist', `${module}.js`)).href))
    const aliasOf = (name) => `${module.replace(/\W/g, '_')}_${name}`
    const toAliases = names.map((name) => `${name} as ${aliasOf(name)}`)
    const fromAliases = names.map((name) => `${aliasOf(name)} as ${name}`)

    const barrel = this.#barrelOf(module)
    const statements = this.#barrels.getOrInsert(barrel, [])
    statements.push(`export { ${toAliases} } from ${JSON.stringify(join(this.#root, `${module}.ts`))}`)
    return `export { ${fromAliases} } from '${internalName(barrel)}'`
  }

  /** Returns the text of each file by its path. Call it after the server has been bundled. */
  async generate({ external, transform }) {
    const input = {}
    for (const module of [...Object.values(SDK.exports), ...SDK.programs]) input[`dist/${module}`] = `${module}.ts`
    for (const barrel of [...this.#barrels.keys()].sort()) input[`dist/${barrel}`] = VIRTUAL + barrel
    // The platform `node` would add `createRequire` to chunks that pages load too.
    const bundle = await rolldown({
      cwd: this.#root,
      input,
      external,
      transform,
      platform: 'neutral',
      plugins: [this.#plugin()],
    })
    const { output } = await bundle.generate({
      dir: this.#root,
      chunkFileNames: ({ moduleIds }) => `dist/src/chunks/${this.#mainFolderOf(moduleIds)}.js`,
      // Annotations such as `webpackIgnore` are meant for the bundlers of applications.
      comments: { annotation: true, jsdoc: false },
      sourcemap: true,
      sourcemapExcludeSources: true,
    })
    await bundle.close()
    const unbundled = readFileSync(join(this.#root, 'dist', `${UNBUNDLED}.js`), 'utf8')
    return new Map([
      ...output.map(({ fileName, code, source }) => [fileName, code ?? withoutColumns(source)]),
      [`dist/${UNBUNDLED}.js`, unbundled.replace(/^\/\/# sourceMappingURL=.*/m, '')],
    ])
  }

  #plugin() {
    return {
      name: 'barrels',
      resolveId: (specifier, importer) => {
        if (specifier.startsWith(VIRTUAL)) return specifier
        const module = importer && specifier.startsWith('.') && moduleOf(relative(this.#root, importer), specifier)
        return module === UNBUNDLED ? { id: internalName(module), external: true } : null
      },
      // The server's modules arrive in any order, but the same code must give the same package.
      load: (id) => (id.startsWith(VIRTUAL) ? this.#barrels.get(id.slice(VIRTUAL.length)).toSorted().join('\n') : null),
    }
  }

  /** Names a chunk after the folder of most of its modules, such as `app-runtime`, because stack traces show the name. */
  #mainFolderOf(moduleIds) {
    const folders = moduleIds.map((id) =>
      dirname(relative(join(this.#root, 'src'), id))
        .split('/', 2)
        .join('-'),
    )
    const countOf = (folder) => folders.filter((each) => each === folder).length
    const [main = 'exports'] = [...new Set(folders)]
      .filter((each) => /^\w/.test(each))
      .sort((a, b) => countOf(b) - countOf(a))
    return main
  }

  #barrelOf(module) {
    const loaded = new Set([module])
    for (const importer of loaded) {
      for (const { specifier, isLazy } of this.#modules.get(importer)?.imports ?? []) {
        const name = moduleOf(importer, specifier) ?? packageOf(specifier)
        if (!isLazy && name !== null) loaded.add(name)
      }
    }
    const { name } = BARRELS.find(({ allows }) => [...loaded].every(allows))
    return `src/barrels/${name}`
  }
}
