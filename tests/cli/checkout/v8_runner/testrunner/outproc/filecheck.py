def check(run, output):
  return run(input=output.stdout.encode('utf-8'), shell=False)
