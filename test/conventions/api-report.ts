// Compares the public API of the compiled package with the report in docs/reference/api-reports, so that a change shows its effect on
// users. The reports include the types that the API refers to but does not export.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Extractor, ExtractorConfig, ExtractorLogLevel, type IConfigFile } from '@microsoft/api-extractor'
import { root } from './project.js'

/** The entry points of both packages, each after those whose types it uses. */
const ENTRIES = [
  { name: 'holdfast', module: 'client/index' },
  { name: 'holdfast-tables', module: 'client/tables/index' },
  { name: 'holdfast-app', module: 'app/index' },
  { name: 'holdfast-browser', module: 'browser/index' },
  { name: 'holdfast-react', module: 'browser/react' },
  { name: 'holdfast-express-session', module: 'adapters/sessions/express' },
  { name: 'holdfast-fastify-session', module: 'adapters/sessions/fastify' },
  { name: 'holdfast-keyv', module: 'adapters/keyv' },
  { name: 'holdfast-langgraph', module: 'adapters/langgraph/index' },
  { name: 'holdfast-rate-limiter-flexible', module: 'adapters/rate-limiter-flexible' },
  { name: 'holdfast-server', module: 'server/index' },
  { name: 'holdfast-testing', module: 'testing/index' },
]
const WORK_FOLDER = join(root, 'dist', 'api')
const update = process.argv.includes('--update')
const quiet = { default: { logLevel: ExtractorLogLevel.None } }

/** Returns API Extractor's report, in which empty lines separate the declarations. */
function extractReport(name: string, module: string): string {
  const configObject: IConfigFile = {
    projectFolder: root,
    mainEntryPointFilePath: join(root, 'dist', 'src', `${module}.d.ts`),
    compiler: { tsconfigFilePath: join(root, 'tsconfig.json'), skipLibCheck: true },
    apiReport: {
      enabled: true,
      reportFileName: `${name}.api.md`,
      reportFolder: WORK_FOLDER,
      reportTempFolder: WORK_FOLDER,
      includeForgottenExports: true,
      tagsToReport: { '@experimental': true, '@diagnostic': true },
    },
    docModel: { enabled: false },
    dtsRollup: { enabled: false },
    newlineKind: 'lf',
    messages: { compilerMessageReporting: quiet, extractorMessageReporting: quiet, tsdocMessageReporting: quiet },
  }
  const config = ExtractorConfig.prepare({
    configObject,
    configObjectFullPath: undefined,
    packageJsonFullPath: join(root, 'package.json'),
  })
  Extractor.invoke(config, {
    messageCallback: (message) => {
      message.handled = true
    },
  })
  return readFileSync(join(WORK_FOLDER, `${name}.api.md`), 'utf8')
}

/** The declarations of the reports so far, without the keyword `export`. */
const reported = new Set<string>()

/** Leaves out the unexported declarations that an earlier report has, so that a change shows only once. */
function withoutRepetitions(report: string): string {
  const isRepeated = (block: string) => block.startsWith('// @') && reported.has(block)
  const blocks = report.split('\n\n').filter((block) => !isRepeated(block))
  for (const block of blocks) reported.add(block.replace(/^export /gm, ''))
  return blocks.join('\n\n')
}

let changed = false
for (const { name, module } of ENTRIES) {
  const report = withoutRepetitions(extractReport(name, module))
  const path = `docs/reference/api-reports/${name}.api.md`
  if (existsSync(join(root, path)) && readFileSync(join(root, path), 'utf8') === report) continue
  changed = true
  writeFileSync(update ? join(root, path) : join(WORK_FOLDER, `${name}.api.md`), report)
  console.log(`${path} ${update ? 'was updated' : `differs from dist/api/${name}.api.md`}`)
}
if (changed && !update) {
  console.log('If the API change is intended, run "npm run verify -- --update-api" and describe it in CHANGELOG.md')
  process.exitCode = 1
}
