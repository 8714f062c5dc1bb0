name: runner differs from V8's or Node's own runner
description: It runs other tests, runs them with other flags, or gives another verdict.
body:
  - type: markdown
    attributes:
      value: Some differences are intended. docs/reference/v8.md and docs/reference/node.md list them.
  - type: textarea
    attributes:
      label: What differs?
      description: Name a test, and give the commands and the results of both runners.
    validations:
      required: true
  - type: textarea
    attributes:
      label: The output of runner verify
      description: Run `runner verify` with the same tests and options. It compares what the two runners would run.
      render: text
    validations:
      required: true
  - type: input
    attributes:
      label: Versions
      description: The output of `runner --version`, the commit of your V8 or Node.js checkout, and your operating system.
    validations:
      required: true
  - type: textarea
    attributes:
      label: The run
      description: >
        If a verdict differs, `runner runs replay --events run.log` writes the last run to a file. Drag that file here.
        It contains your paths, the commands of the tests and their output, so do not attach it if these are confidential.
