// Builds the tarballs of both packages from the compiled code (decision 0075). Their entry points and declarations
// have the same paths as in the checkout.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { rolldown } from 'rolldown'
import { internalName, SdkBundle } from './bundle-sdk.mjs'
import { importsIn, moduleOf, packageOf, readReachable } from './imports.mjs'
import { npm } from './install.mjs'
import { manifestOf } from './manifest.mjs'
import { adaptLinks, OVERVIEW } from './pack-links.mjs'
import { SDK, SERVER } from './packages.mjs'

const SHARED = '\0shared:'

/**
 * Writes both tarballs to `destination`, and returns their paths. The checkout must have been built. `fields` are added
 * to the package.json of both.
 */
export async function pack(root, destination, fields = {}) {
  const dist = join(root, 'dist')
  const sdkCode = readReachable(dist, [...Object.values(SDK.exports), ...SDK.programs], '.js')
  const sdkTypes = readReachable(dist, Object.values(SDK.exports), '.d.ts')
  const serverTypes = readReachable(dist, Object.values(SERVER.exports), '.d.ts')

  const { default: cli } = await import(pathToFileURL(join(root, 'rolldown.config.js')).href)
  const sdk = new SdkBundle(root, sdkCode)
  const serverCode = await bundleServer(root, { cli, sdk, shared: sharedModules(sdkCode) })
  const serverFiles = new Map([...serverCode, ...declarationFiles(serverTypes, sdkTypes)])
  const sdkFiles = new Map([...(await sdk.generate(cli)), ...declarationFiles(sdkTypes, new Map())])

  mkdirSync(destination, { recursive: true })
  return [
    writeTarball(root, SDK, { files: sdkFiles, copied: SDK.files, fields }, destination),
    writeTarball(
      root,
      SERVER,
      {
        files: serverFiles,
        copied: [...SERVER.files, ...documentationFiles(root), ...(await templateFiles(root))],
        fields,
      },
      destination,
    ),
  ]
}

/** Lists the documentation, without the tests of its snippets. */
function documentationFiles(root) {
  return readdirSync(join(root, 'docs'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(root, join(entry.parentPath, entry.name)))
    .filter((path) => !/\.test\.ts$|\/node_modules\/|\/\./.test(path))
}

/** Lists the files and folders of the examples that `holdfast new` copies. */
async function templateFiles(root) {
  const { TEMPLATES, isTemplateEntry } = await import(pathToFileURL(join(root, 'dist/cli/new/templates.js')).href)
  return Object.values(TEMPLATES).flatMap(({ folder }) =>
    readdirSync(join(root, folder))
      .filter(isTemplateEntry)
      .map((name) => join(folder, name)),
  )
}

/** Leaves out the declarations that the SDK has, and imports them from there, so that each type exists once. */
function* declarationFiles(modules, inSdk) {
  for (const [module, { text, imports }] of modules) {
    if (inSdk.has(module)) continue
    let rewritten = text
    for (const { specifier, start, end } of imports.toReversed()) {
      const imported = moduleOf(module, specifier)
      if (inSdk.has(imported)) rewritten = rewritten.slice(0, start) + internalName(imported) + rewritten.slice(end)
    }
    yield [`dist/${module}.d.ts`, rewritten]
  }
}

/**
 * Returns the modules that the server imports from the SDK. It has its own copy of those that need an optional peer of
 * the SDK, because a strict package manager hides the server's dependencies from the SDK.
 */
function sharedModules(sdkCode) {
  const needsOptionalPeer = (module) =>
    sdkCode.get(module).imports.some(({ specifier, isLazy }) => {
      const imported = moduleOf(module, specifier)
      if (imported === null) return SDK.optionalPeers.includes(packageOf(specifier))
      return !isLazy && needing.has(imported)
    })
  const needing = new Set()
  for (let before = -1; needing.size > before;) {
    before = needing.size
    for (const module of [...sdkCode.keys()].filter(needsOptionalPeer)) needing.add(module)
  }
  const entries = Object.values(SDK.exports)
  return new Set([...sdkCode.keys()].filter((module) => entries.includes(module) || !needing.has(module)))
}

/** Bundles the command line tool (decision 0075) together with the other entry points, so that they share chunks. */
async function bundleServer(root, { cli, sdk, shared }) {
  const input = {}
  for (const [name, source] of Object.entries(cli.input)) input[`${cli.output.dir}/${name}`] = source
  for (const module of [...Object.values(SERVER.exports), ...SERVER.programs]) input[`dist/${module}`] = `${module}.ts`
  const importFromSdk = {
    name: 'import-from-sdk',
    resolveId(specifier, importer) {
      const module = importer && moduleOf(relative(root, importer), specifier)
      if (!shared.has(module)) return null
      const isPublic = Object.values(SDK.exports).includes(module)
      return isPublic ? { id: internalName(module), external: true } : SHARED + module
    },
    load: (id) => (id.startsWith(SHARED) ? sdk.share(id.slice(SHARED.length)) : null),
  }
  const { external, platform, transform } = cli
  const bundle = await rolldown({ cwd: root, input, external, platform, transform, plugins: [importFromSdk] })
  const { output } = await bundle.generate({ chunkFileNames: `${cli.output.dir}/[name].js`, comments: false })
  await bundle.close()
  return output.map(({ fileName, code }) => [fileName, code])
}

function writeTarball(root, spec, { files, copied, fields }, destination) {
  const modules = [...files].filter(([path]) => !path.endsWith('.map'))
  const specifiers = modules.flatMap(([path, text]) => importsIn(path, text).map(({ specifier }) => specifier))
  const imported = new Set(specifiers.map(packageOf).filter((name) => name !== null && name !== spec.name))
  const readJson = (name) => JSON.parse(readFileSync(join(root, name), 'utf8'))
  const project = { checkout: readJson('package.json'), lock: readJson('package-lock.json') }
  const manifest = { ...manifestOf(spec, project, imported), ...fields }

  const folder = mkdtempSync(join(tmpdir(), 'holdfast-pack-'))
  try {
    for (const [path, text] of files) {
      mkdirSync(dirname(join(folder, path)), { recursive: true })
      writeFileSync(join(folder, path), text)
    }
    // npm leaves out symbolic links, such as that from the chart to the alerts. Without a filter, Node 22 and 24 ignore
    // `dereference` inside a folder.
    const options = { recursive: true, dereference: true, filter: () => true }
    for (const path of [...copied, 'LICENSE']) cpSync(join(root, path), join(folder, path), options)
    if (spec === SERVER) cpSync(join(root, 'README.md'), join(folder, OVERVIEW))
    adaptLinks(folder)
    // This README is written for the package, so a dead link in it is a mistake that the tests must see.
    cpSync(join(root, 'tools', 'packages', `${spec.name}.md`), join(folder, 'README.md'))
    writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`)
    const [command, ...args] = [...npm(), 'pack', '--loglevel=error', '--pack-destination', destination]
    execFileSync(command, args, { cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] })
  } finally {
    rmSync(folder, { recursive: true })
  }
  return join(destination, `${manifest.name}-${manifest.version}.tgz`)
}
