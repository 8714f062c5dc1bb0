SLOW_ARCHS = ['arm']
SCALE_FACTOR = dict(lite_mode=2)
