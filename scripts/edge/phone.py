"""The name under which the older scripts import kit/phone.py."""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
import kit.phone

# The module itself, not a copy of its names, because scripts set `phone.EXPIRES`.
sys.modules[__name__] = kit.phone
