// Builds and publishes a release, as .github/workflows/release.yml does for a tag. `publish` runs where the credentials
// are, so it needs no packages, and runs none of their code.
//
// The parts cannot be published atomically, and npm never accepts a version twice. So the image and the chart go first:
// if npm has a package with the checksum of the built file, they are complete. The container registry is never asked,
// because its answers for a missing image and for a missing permission look alike. The build writes the repository's
// address into the parts, so that a fork needs no changes. No test reaches a real registry.
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { SDK, SERVER } from './lib/packages.mjs'

const USAGE = `usage: node tools/release.mjs build|publish --tag vX.Y.Z --repository OWNER/NAME [options]

  build             write the packages, the image and the chart to the folder; run "npm run build" first
  publish           upload them, or those that an earlier attempt has not

  --folder FOLDER   where they are (default: dist/release)
  --chart FOLDER    the source of the chart (default: deploy/helm/holdfast)
  --dry-run         with publish: check everything, and print the uploads instead of making them`

const root = dirname(dirname(fileURLToPath(import.meta.url)))

/** An error whose message says what to do, and so needs no stack. */
class ReleaseError extends Error {}

/** Returns the names and files of everything that a release consists of. */
function describeRelease({ tag, repository, folder, chart }) {
  const version = versionOf(tag, chart)
  if (!/^[\w.-]+\/[\w.-]+$/.test(repository))
    throw new ReleaseError(`--repository is ${repository}; expected the OWNER/NAME of a repository on GitHub`)
  // Registries allow no capital letters.
  const [owner, name] = repository.toLowerCase().split('/')
  return {
    version,
    folder,
    url: `https://github.com/${repository}`,
    image: { name: `ghcr.io/${owner}/${name}`, file: join(folder, 'image.tar') },
    // Helm appends the name of the chart, which would otherwise replace the image.
    chart: {
      source: chart,
      registry: `oci://ghcr.io/${owner}/charts`,
      file: join(folder, 'chart', `holdfast-${version}.tgz`),
    },
    // The server needs the SDK, which therefore comes first.
    packages: [SDK, SERVER].map(({ name }) => ({ name, file: join(folder, `${name}-${version}.tgz`) })),
  }
}

/** Returns the version, which the tag, package.json and the chart must agree on. */
function versionOf(tag, chart) {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const metadata = readFileSync(join(chart, 'Chart.yaml'), 'utf8')
  const field = (name) => new RegExp(`^${name}: *["']?([^"'\\s]+)`, 'm').exec(metadata)?.[1]
  const differences = [
    tag !== `v${version}` && `the tag is ${tag}`,
    ...['version', 'appVersion'].map((name) => field(name) !== version && `the chart's ${name} is ${field(name)}`),
  ].filter(Boolean)
  if (differences.length === 0) return version
  throw new ReleaseError(`package.json has the version ${version}, but ${differences.join(', and ')}; see RELEASING.md`)
}

async function build(release) {
  const { version, folder, url, image } = release
  mkdirSync(folder, { recursive: true })
  await buildChart(release)
  const { pack } = await import('./lib/pack.mjs')
  // npm accepts a package's provenance only if the package names the repository that has built it.
  await pack(root, folder, { repository: { type: 'git', url: `git+${url}.git` } })
  const labels = Object.entries({ source: url, version, licenses: 'Apache-2.0' }).map(
    ([name, value]) => `--label=org.opencontainers.image.${name}=${value}`,
  )
  run('buildah', 'build', '--file=deploy/Dockerfile', ...labels, `--tag=oci-archive:${image.file}`, '.')
}

/** The published chart uses the published image, unless its user names another. */
async function buildChart({ chart, image }) {
  const { copyChart } = await import('./lib/chart.mjs')
  const copy = mkdtempSync(join(tmpdir(), 'holdfast-chart-'))
  try {
    copyChart(chart.source, copy, { image: image.name })
    run('helm', 'package', copy, '--destination', dirname(chart.file))
  } finally {
    rmSync(copy, { recursive: true })
  }
}

/**
 * An upload to npm cannot be undone or repeated, so those come last. Until the first of them, a second attempt simply
 * pushes the image and the chart again. Afterwards they are known to be there, and are never replaced.
 */
function publish({ version, image, chart, packages }, { isDryRun }) {
  const absent = [image, chart, ...packages].map(({ file }) => file).filter((file) => !existsSync(file))
  if (absent.length > 0) throw new ReleaseError(`${absent.join(', ')}: not found; run the command "build" first`)
  const unpublished = packages.filter((each) => !isOnNpm(each, version))
  const push = isDryRun ? (...command) => console.log(`would run: ${command.join(' ')}`) : run
  if (unpublished.length === packages.length) {
    push('skopeo', 'copy', `oci-archive:${image.file}`, `docker://${image.name}:${version}`)
    push('helm', 'push', chart.file, chart.registry)
  }
  const options = [`--tag=${version.includes('-') ? 'next' : 'latest'}`, '--access=public', '--loglevel=warn']
  for (const { file } of unpublished) run('npm', 'publish', file, ...options, ...(isDryRun ? ['--dry-run'] : []))
  console.log(isDryRun ? `${version} can be published` : `${version} is published`)
}

/** Returns whether npm has this very file. Throws if it has another one under this version, or cannot tell. */
function isOnNpm({ name, file }, version) {
  const spec = `${name}@${version}`
  const { status, stdout, stderr } = spawnSync('npm', ['view', spec, 'dist.integrity', '--json'], { encoding: 'utf8' })
  const answer = stdout?.trim() ? JSON.parse(stdout) : null
  if (answer?.error?.code === 'E404') return false
  if (status !== 0) throw new ReleaseError(`npm cannot tell whether ${spec} is published; try again\n${stderr}`)
  if (answer === `sha512-${createHash('sha512').update(readFileSync(file)).digest('base64')}`) return true
  throw new ReleaseError(`npm has ${spec} with other contents than ${file}; release a higher version`)
}

function run(command, ...args) {
  console.log(`running: ${command} ${args.join(' ')}`)
  try {
    execFileSync(command, args, { cwd: root, stdio: 'inherit' })
  } catch (cause) {
    throw new ReleaseError(`${command} ${cause.code === 'ENOENT' ? 'is not installed' : 'has failed'}`, { cause })
  }
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    tag: { type: 'string' },
    repository: { type: 'string' },
    folder: { type: 'string', default: join(root, 'dist/release') },
    chart: { type: 'string', default: join(root, 'deploy/helm/holdfast') },
    'dry-run': { type: 'boolean', default: false },
  },
})
const command = new Map(Object.entries({ build, publish })).get(positionals.join(' '))
if (command === undefined || values.tag === undefined || values.repository === undefined) {
  console.error(USAGE)
  process.exit(2)
}
try {
  await command(describeRelease({ ...values, folder: resolve(values.folder) }), { isDryRun: values['dry-run'] })
} catch (error) {
  if (!(error instanceof ReleaseError)) throw error
  console.error(`error: ${error.message}`)
  process.exitCode = 1
}
