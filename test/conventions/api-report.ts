// Compares the public API of the compiled package with the report in docs/reference/api-reports, so that a change shows its effect on
// users.
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Extractor, ExtractorConfig, ExtractorLogLevel, type IConfigFile } from '@microsoft/api-extractor'

/**
 * The entry points of the package. The flag says whether the report includes types that are mentioned but not exported:
 * for the simulated cluster that would be most of the store.
 */
const ENTRIES = [
  { name: 'holdfast', folder: 'client', mentioned: true },
  { name: 'holdfast-app', folder: 'app', mentioned: false },
  { name: 'holdfast-server', folder: 'server', mentioned: true },
  { name: 'holdfast-testing', folder: 'testing', mentioned: false },
]
const root = fileURLToPath(new URL('../..', import.meta.url))
const update = process.argv.includes('--update')
const quiet = { default: { logLevel: ExtractorLogLevel.None } }

let changed = false
for (const { name, folder, mentioned } of ENTRIES) {
  const configObject: IConfigFile = {
    projectFolder: root,
    mainEntryPointFilePath: join(root, 'dist', 'src', folder, 'index.d.ts'),
    compiler: { tsconfigFilePath: join(root, 'tsconfig.json'), skipLibCheck: true },
    apiReport: {
      enabled: true,
      reportFileName: `${name}.api.md`,
      reportFolder: join(root, 'docs/reference/api-reports'),
      reportTempFolder: join(root, 'dist', 'api'),
      includeForgottenExports: mentioned,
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
  const { apiReportChanged } = Extractor.invoke(config, {
    localBuild: update,
    messageCallback: (message) => {
      message.handled = true
    },
  })
  if (!apiReportChanged) continue
  changed = true
  console.log(`docs/reference/api-reports/${name}.api.md ${update ? 'brought up to date' : `is not what dist/api/${name}.api.md says`}`)
}
if (changed && !update) {
  console.log('If users are meant to see that change: npm run verify -- --update-api, and a line in CHANGELOG.md')
  process.exitCode = 1
}
